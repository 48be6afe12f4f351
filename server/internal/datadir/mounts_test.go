package datadir

import (
	"testing"
)

func TestMissingMount(t *testing.T) {
	t.Parallel()
	const configured = "/dev/a / ext4\n#/dev/b /x-old ext4\n/dev/c none swap\nUUID=1 /x-data/ xfs nofail\n/dev/d /x\\040y ext4\n/dev/e /x-up ext4\n"
	const mounted = "/dev/a / ext4\n/dev/e /x-up ext4\n"
	for dir, want := range map[string]string{
		"/x-data": "/x-data", "/x-data/orrery": "/x-data", "/x y/orrery": "/x y", "/x-database": "", "/x-old/orrery": "", "/x-up/orrery": "",
	} {
		if got := missingMount(dir, configured, mounted); got != want {
			t.Errorf("%s: got %q, want %q", dir, got, want)
		}
	}
}
