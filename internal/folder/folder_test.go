//go:build unix

package folder

import "testing"

func TestClaim(t *testing.T) {
	dir := t.TempDir()
	first, err := Claim(dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Claim(dir, "a"); err == nil {
		t.Error("two have the folder at once")
	}
	_ = first.Close()
	if _, err := Claim(dir, "b"); err == nil {
		t.Error("another owner has got the folder")
	}
	again, err := Claim(dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	_ = again.Close()
}
