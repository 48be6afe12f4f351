package builtin

import (
	"github.com/orrery-io/orrery/internal/payloads"
)

// Size is a number of bytes, as an int64. In text, it is a number with an optional unit, such as
// "512KiB", "64MB" or "1.5GiB". K, M and G are short for KiB, MiB and GiB.
type Size = payloads.Size
