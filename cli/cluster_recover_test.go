package cli

import (
	"testing"

	"github.com/orrery-io/orrery/api"
)

func TestRecoverOmitsPlaceholderAddresses(t *testing.T) {
	servers := []api.Server{{ID: "n-a", Address: "10.0.0.1:7701"}, {ID: "n-b", Address: "n-b@10.0.0.1:7701"}, {ID: "n-c", Address: "n-c"}}
	if got, want := joinServerIDsAndAddrs(servers), "n-a (10.0.0.1:7701) and n-b and n-c"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
