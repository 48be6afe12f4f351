//go:build !unix

package disk

import "errors"

// Usage returns an error, because nodes do not run on this platform.
func Usage(string) (free, total int64, err error) { return 0, 0, errors.ErrUnsupported }

func dirSize(string) int64 { return 0 }
