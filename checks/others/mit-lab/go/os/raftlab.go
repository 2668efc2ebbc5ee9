// This file joins the package os.

package os

import (
	"syscall"
	"unicode/utf8"
)

// labEcho copies text that is written to a file into the output, so that a solution's log file is shown, too.
func labEcho(file *File, data []byte) {
	if file.pfd.Sysfd > syscall.Stderr && utf8.Valid(data) {
		syscall.Write(syscall.Stdout, data)
	}
}
