package fsm_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestFitEntry checks that the estimated cost of every command includes the size of the jobs that
// the command refers to. This keeps the memory used by one log entry bounded.
func TestFitEntry(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) {
		s.Payload = job.JSON(`"` + strings.Repeat("x", 2*machinetest.CopyOfLargeRowBytes) + `"`)
	})).Job
	for _, k := range command.Kinds() {
		c := command.New(k)
		v := reflect.ValueOf(c).Elem()
		want := 0
		if f := v.FieldByName("Job"); f.IsValid() && f.Type() == reflect.TypeFor[job.ID]() {
			f.Set(reflect.ValueOf(id))
			want = machinetest.CopyOfLargeRowBytes
		}
		if f := v.FieldByName("Jobs"); f.IsValid() && f.Type() == reflect.TypeFor[[]job.ID]() {
			f.Set(reflect.ValueOf([]job.ID{id, id}))
			want = 2 * machinetest.CopyOfLargeRowBytes
		}
		if k == command.KindAppendLog || k == command.KindDelete {
			want = 0 // these commands keep no job row in memory
		}
		if _, got := h.Machine.ItemsFittingInEntry([]command.Item{{Command: c}}, jobs.MaxRelatedBytes); got < want || want == 0 && got != 0 {
			t.Errorf("%s costs %d bytes, want %d or more", k, got, want)
		}
	}
}

func TestFitEntryCountsRelatedJobs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	const size = 2 * machinetest.CopyOfLargeRowBytes
	payload := job.JSON(`"` + strings.Repeat("x", size) + `"`)
	debounce := &job.Debounce{Key: "k", Wait: job.Hour}
	large := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload, s.Debounce = payload, debounce })).Job
	dependent := func() *command.Submit {
		return machinetest.SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: []job.ID{large}} })
	}
	for name, c := range map[string]command.Command{
		"dependent":    dependent(),
		"debounced":    machinetest.SubmitCommand(func(s *model.Spec) { s.Debounce = debounce }),
		"atomic batch": &command.SubmitAll{Jobs: []command.Submit{*dependent(), *dependent()}},
		"new batch":    &command.CreateBatch{Jobs: []command.Submit{*dependent(), *dependent()}},
		"cancellation": &command.Cancel{Job: h.MustApply(dependent()).Job},
	} {
		if _, got := h.Machine.ItemsFittingInEntry([]command.Item{{Command: c}}, jobs.MaxRelatedBytes); got < size || got >= 2*size {
			t.Errorf("%s costs %d bytes, want one row of about %d", name, got, size)
		}
	}
}

func TestFitEntryCountsSharedJobsOnce(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	const size = 1_000_000
	const fit = jobs.MaxRelatedBytes / size
	payload := job.JSON(`"` + strings.Repeat("x", size) + `"`)
	var submits, cancels []command.Item
	for range fit + 1 {
		large := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = payload })).Job
		c := machinetest.SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: []job.ID{large}} })
		submits = append(submits, command.Item{Command: c})
		cancels = append(cancels, command.Item{Command: &command.Cancel{Job: h.MustApply(c).Job}})
	}
	for name, items := range map[string][]command.Item{"submissions": submits, "cancellations": cancels} {
		const limit, rounds = 2 << 20, 20
		items = append(slices.Repeat(items[:fit], rounds), items[fit])
		if got, _ := h.Machine.ItemsFittingInEntry(items, limit); got != fit*rounds {
			t.Errorf("%d %s share an entry, want %d", got, name, fit*rounds)
		}
	}
}

func TestFailureCascadeCountsOtherDependencies(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	const size = 1_000_000
	const perEntry = 1 + jobs.MaxNotifyCostPerEntry/(1+size/jobs.BytesPerNotifyCost) // the number of large dependencies that fit within one log entry's memory limit
	root := h.MustApply(machinetest.SubmitCommand(nil)).Job
	payload := job.JSON(`"` + strings.Repeat("x", size) + `"`)
	for range perEntry + 1 {
		large := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = payload })).Job
		h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: []job.ID{root, large}} }))
	}
	h.MustApply(&command.Cancel{Job: root})
	j, err := h.Machine.Job(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}
	if left := len(model.CopyRelations(j).Dependents); left != 1 {
		t.Errorf("%d dependents are left for later entries, want 1", left)
	}
}

func TestEntryLoadsDependencyOnce(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{MaxJobCacheBytes: 1 << 20})
	payload := job.JSON(`"` + strings.Repeat("x", 100_000) + `"`)
	var ids []job.ID
	for range 40 {
		ids = append(ids, h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = payload })).Job)
	}
	h.Reopen()
	a := h.Machine.Internals().NewApplier()
	a.Begin(0, 0)
	loaded := map[*model.Job]bool{}
	for _, id := range slices.Repeat(ids, 3) {
		loaded[a.Dependencies.LoadDependency(id)] = true
	}
	if len(loaded) != len(ids) {
		t.Errorf("loaded %d rows for %d dependencies", len(loaded), len(ids))
	}
}
