package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

const testCounterBase = 1 << 42

// restoreAtCounterBase restores a backup of h into a cluster with the given ID.
func restoreAtCounterBase(t *testing.T, h *machinetest.Harness, clusterID string) *machinetest.Harness {
	t.Helper()
	target := machinetest.New(t, fsm.Config{})
	target.MustApply(&command.InitCluster{ClusterID: clusterID})
	if _, err := target.Machine.InstallSnapshot(t.Context(), h.WriteBackupFile(), fsm.SnapshotMarker{Index: testCounterBase, Term: 1, Configuration: []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	target.LastIndex = testCounterBase
	return target
}

// afterHistoryLoss runs check after each kind of restore or recovery of the state that setup creates.
func afterHistoryLoss(t *testing.T, setup func(*machinetest.Harness), check func(*testing.T, *machinetest.Harness)) {
	for name, lose := range map[string]func(*testing.T, *machinetest.Harness) *machinetest.Harness{
		"own backup": func(t *testing.T, h *machinetest.Harness) *machinetest.Harness {
			return restoreAtCounterBase(t, h, "source")
		},
		"foreign backup": func(t *testing.T, h *machinetest.Harness) *machinetest.Harness {
			return restoreAtCounterBase(t, h, "other")
		},
		"recovery": func(_ *testing.T, h *machinetest.Harness) *machinetest.Harness {
			h.LastIndex = testCounterBase - 1
			h.MustApply(&command.InitCluster{ClusterID: "new", PreviousClusterID: "source", AfterRecovery: true})
			h.Reopen()
			return h
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := machinetest.New(t, fsm.Config{})
			h.MustApply(&command.InitCluster{ClusterID: "source"})
			setup(h)
			check(t, lose(t, h))
		})
	}
}

func twinReport(agent model.Key, patch string, version uint64) *command.ChangeTwin {
	return &command.ChangeTwin{Agents: []model.Key{agent}, Side: model.TwinReported, Patch: job.JSON(patch), SeenDesiredVersion: version}
}

func TestTwinMustBeConfirmedAfterHistoryLoss(t *testing.T) {
	const state = `{"mode":1}`
	const old = 1000 // a version from before the history was lost
	afterHistoryLoss(t, func(h *machinetest.Harness) {
		h.MustApply(&command.ChangeTwin{Agents: []model.Key{"agent", "replaced", "script"}, Patch: job.JSON(state)})
		version := h.LastIndex
		h.MustApply(twinReport("agent", state, version))
		h.MustApply(twinReport("replaced", state, version))
		h.MustApply(twinReport("script", state, 0))
		h.MustApply(twinReport("sensor", state, 0))
	}, func(t *testing.T, h *machinetest.Harness) {
		twin := h.Machine.Twin("agent")
		if twin.Desired.Version != testCounterBase || twin.Reported.Version != testCounterBase || string(twin.Reported.State) != state {
			t.Errorf("got twin %+v, want the same documents at version %d", twin, testCounterBase)
		}
		if sensor := h.Machine.Twin("sensor"); sensor.Desired.Version != 0 || sensor.Difference() != nil {
			t.Errorf("got twin %+v with difference %s, want no desired state and no difference", sensor, sensor.Difference())
		}
		h.MustReject(&command.ChangeTwin{Agents: []model.Key{"agent"}, Patch: job.JSON(state), Precondition: command.Precondition{ExpectedRev: old}}, "revision_conflict")

		failed, replace := twinReport("agent", `{}`, testCounterBase), twinReport("replaced", state, 0)
		failed.Error, replace.Replace = "stuck", true
		for _, step := range []struct {
			name       string
			report     *command.ChangeTwin
			observed   uint64
			difference string
		}{
			{"a late report of a lost version", twinReport("agent", state, old), 0, state},
			{"an unrelated report", twinReport("agent", `{"temperature":20}`, 0), 0, state},
			{"a failure", failed, testCounterBase, state},
			{"a confirmation", twinReport("agent", `{}`, testCounterBase), testCounterBase, ""},
			{"a complete report", replace, 0, ""},
			{"a report from an agent that never sends versions", twinReport("script", state, 0), 0, ""},
		} {
			h.MustApply(step.report)
			if got := h.Machine.Twin(step.report.Agents[0]); got.ObservedVersion != step.observed || string(got.Difference()) != step.difference {
				t.Errorf("after %s: got observed version %d and difference %q, want %d and %q", step.name, got.ObservedVersion, got.Difference(), step.observed, step.difference)
			}
		}
	})
}

func dailySchedule(name string) *command.SetSchedule {
	c := &command.SetSchedule{Name: name, TickCursor: 10, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}}}
	c.Spec.Template.Type = "t"
	model.NormalizeScheduleSpec(&c.Spec)
	return c
}

func TestForeignRestoreRaisesRevisions(t *testing.T) {
	t.Parallel()
	source := machinetest.New(t, fsm.Config{})
	source.MustApply(&command.InitCluster{ClusterID: "source"})
	source.MustApply(dailySchedule("s"))
	source.MustApply(&command.SetJobType{Name: "t"})
	source.MustApply(&command.SetLimit{Limit: model.Limit{Key: "k", Concurrency: 1}})
	source.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "lease", Value: int64(job.Minute)}}})
	source.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("first")})
	revisions := func(h *machinetest.Harness) map[string]uint64 {
		limit, _ := h.Machine.Limit("k")
		return map[string]uint64{
			"schedule": scheduleRow(h, "s").Rev, "type": h.Machine.Type("t").Rev, "limit": limit.Rev,
			"settings": h.Machine.Settings().Rev, "workflow": h.Machine.Workflow("w").Rev,
		}
	}
	h := restoreAtCounterBase(t, source, "other")
	own, foreign := revisions(restoreAtCounterBase(t, source, "source")), revisions(h)
	for name, before := range revisions(source) {
		if own[name] != before || foreign[name] != testCounterBase {
			t.Errorf("%s: got revision %d in the same cluster and %d in another, want %d and %d", name, own[name], foreign[name], before, testCounterBase)
		}
	}
}
