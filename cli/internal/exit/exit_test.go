//go:build unix

package exit

import "testing"

func TestRemoteFailureIsNotTruncated(t *testing.T) {
	for code, want := range map[int]int{3: 3, 256: 255, 3010: 255, -256: 255} {
		if got := Remote(code).Code; got != want {
			t.Errorf("Remote(%d) exits with %d, want %d", code, got, want)
		}
	}
}
