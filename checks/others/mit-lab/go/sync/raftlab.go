// This file joins the package sync, whose locks call the scheduler.

package sync

import _ "unsafe" // for go:linkname

//go:linkname labBeforeLock runtime.labBeforeLock
func labBeforeLock(pc uintptr)
