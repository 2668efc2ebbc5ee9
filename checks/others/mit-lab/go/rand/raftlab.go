// This file joins the package crypto/rand, from which the course's tester takes its seed.

package rand

import _ "unsafe" // for go:linkname

//go:linkname labRandom runtime.labRandom
func labRandom() uint64

type labReader struct{}

func (labReader) Read(bytes []byte) (int, error) {
	for i := range bytes {
		bytes[i] = byte(labRandom())
	}
	return len(bytes), nil
}
