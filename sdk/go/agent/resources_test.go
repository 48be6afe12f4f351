package agent

import (
	"strings"
	"testing"
)

// newWithResources creates an agent from the values of --resource flags.
func newWithResources(flags string) (*Agent, error) {
	var cfg Config
	for text := range strings.FieldsSeq(flags) {
		r, err := ParseResource(text)
		if err != nil {
			return nil, err
		}
		cfg.Resources = append(cfg.Resources, r)
	}
	return New(cfg)
}

func TestResourceIDs(t *testing.T) {
	t.Setenv("SUBSET", "GPU-a, GPU-b,GPU-c")
	for flag, want := range map[string][]string{
		"gpu=2":                            {"0", "1"},
		"gpu=2,env=UNSET,device=/dev/d{}":  {"0", "1"},
		"gpu=2,device=/dev/d{},env=SUBSET": {"GPU-a", "GPU-b"},
		"gpu=0,env=SUBSET":                 nil,
		"memory_mb=1025":                   nil,
	} {
		a, err := newWithResources(flag)
		if err != nil {
			t.Fatalf("%s: %v", flag, err)
		}
		expectSliceEqual(t, flag, a.Resources()[0].IDs, want...)
	}
}

func TestInvalidResources(t *testing.T) {
	t.Setenv("SUBSET", "2,3")
	t.Setenv("EMPTY", "")
	for flags, want := range map[string]string{
		"gpu":                   "a whole number",
		"gpu=0.5":               "a whole number",
		"gpu=-1":                "has -1 units",
		"GPU=1":                 "invalid name",
		"gpu=4,memory_gb=2":     `"memory_gb=2" is unexpected`,
		"gpu=4,env=":            `"env=" is unexpected`,
		"gpu=4,env=A,env=B":     `"env=B" is unexpected`,
		"gpu=4,env=0":           "use a variable's name",
		"gpu=4,device=all":      "put {}",
		"gpu=1 gpu=2":           "declared twice",
		"a=1,env=V b=1,env=V":   "its own variable",
		"memory_mb=1025,env=MB": "only up to 1024",
		"gpu=4,env=SUBSET":      `SUBSET="2,3" lists 2`,
		"gpu=1,env=EMPTY":       "lists 0",
	} {
		if _, err := newWithResources(flags); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flags, err, want)
		}
	}
}

func TestAllocatorCountsUnitsByPosition(t *testing.T) {
	al := newAllocator([]Resource{{Name: "gpu", Units: 3, IDs: []string{"0", "0", "1"}}, {Name: "memory_mb", Units: 2000}})
	needing := func(memory int) *attempt { return &attempt{neededUnits: map[string]int{"gpu": 1, "memory_mb": memory}} }

	first, second := needing(1500), needing(500)
	expectSliceEqual(t, "first", al.acquire(first)["gpu"], "0")
	expectSliceEqual(t, "second", al.acquire(second)["gpu"], "0")
	expectEqual(t, "fits without memory", al.fits(needing(1)), false)

	al.release(second)
	expectEqual(t, "fits after a release", al.fits(needing(500)), true)
	expectSliceEqual(t, "third", al.acquire(&attempt{neededUnits: map[string]int{"gpu": 2}})["gpu"], "0", "1")
}
