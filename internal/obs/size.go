package obs

import "fmt"

// FormatBytes writes a number of bytes for people: "1.2 GB", "20 MB", "3 kB".
func FormatBytes(b int64) string {
	switch {
	case b >= 1e9:
		return fmt.Sprintf("%.1f GB", float64(b)/1e9)
	case b >= 1e6:
		return fmt.Sprintf("%d MB", b/1e6)
	default:
		return fmt.Sprintf("%d kB", (b+999)/1e3)
	}
}
