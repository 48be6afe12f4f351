package command

import (
	"testing"

	"github.com/orrery-io/orrery/internal/gate"
)

func TestErrorFilterNeedsItsVersion(t *testing.T) {
	for filter, want := range map[string]int{
		"error=refused":                gate.ErrorFilter,
		"ordering_key=k&error=refused": gate.ErrorFilter,
		"error_kind=exit&meta.error=x": 0,
	} {
		if got := (&StartOperation{Filter: filter}).MinSchemaVersion(); got != want {
			t.Errorf("the filter %q needs version %d, want %d", filter, got, want)
		}
	}
}
