//go:build unix

package fdbudget

import (
	"fmt"
	"syscall"
)

func openFileLimit() (int, error) {
	var rlimit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &rlimit); err != nil {
		return 0, fmt.Errorf("read the limit on open files: %w", err)
	}
	return int(min(rlimit.Cur, 1<<30)), nil
}
