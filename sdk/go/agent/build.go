package agent

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
)

// buildIDSpan is the size of the start of an executable in which the linker stores its build ID, in every format.
const buildIDSpan = 64 << 10

// executableBuild identifies the program's code, so that a resumed job can detect a deployment. It is empty if
// the executable cannot be read. It is computed at startup, because a deployment may replace that file.
var executableBuild = readBuild()

func readBuild() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()

	hash := sha256.New()
	if _, err := io.Copy(hash, io.LimitReader(file, buildIDSpan)); err != nil {
		return ""
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
}

// codeHasChanged reports whether another build recorded the job's steps.
func (s *stepState) codeHasChanged() bool {
	return executableBuild != "" && s.dispatch.Build != "" && s.dispatch.Build != executableBuild
}
