package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// gatedCommand stands in for a command that a future release adds.
type gatedCommand struct{ command.VerifyState }

func (*gatedCommand) MinSchemaVersion() int { return schema.NewestSupportedVersion + 1 }

// A node on an older version would stop if the log contained a command that it cannot apply, so the
// leader must reject such commands.
func TestNewerCommandsAreRejectedWhileAnOlderNodeIsAMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		previous := schema.NewestSupportedVersion
		known := [3]int{previous, previous, previous} // the newest schema version that each node supports
		c := newDBCluster(t, 3, 0, func(i int, cfg *Config) { cfg.newestSchemaVersion = known[i] })
		c.submitJob(t, 0, `"before"`)
		old := c.awaitLeaderIndex(t)
		for i := range known {
			if i != old {
				c.stop(t, i)
				known[i] = previous + 1
				c.start(t, i)
				c.submitJob(t, i, `"x"`) // wait until the node has caught up
			}
		}
		c.stop(t, old)
		l := c.awaitLeaderIndex(t) // the old node is stopped, so an upgraded node becomes the leader
		c.start(t, old)
		c.submitJob(t, old, `"x"`)
		c.verifyReplicasEqual(t)

		gated := command.Item{Command: new(gatedCommand)}
		_, err := c.node(l).Propose(t.Context(), gated)
		if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "schema_too_old" || e.Kind != job.Unavailable {
			t.Errorf("got %v, want schema_too_old", err)
		}
		before := c.node(l).applier.LastCommandIndex()
		results, err := c.node(l).Propose(t.Context(), validSubmitItem("1"), gated, validSubmitItem("2"))
		if err != nil {
			t.Fatal(err)
		}
		if results[0].Job == 0 || results[2].Job != results[0].Job+1 || results[1].Err == nil || results[1].Err.Code != "schema_too_old" {
			t.Errorf("got results %+v, want two jobs with a schema_too_old error between them", results)
		}
		if results[1].Index != 0 || c.node(l).applier.LastCommandIndex() != before+1 {
			t.Error("the rejected command was written to the log")
		}
		c.verifyReplicasEqual(t)

		// Once the last node is upgraded, the error has the time of the switch.
		c.stop(t, old)
		known[old] = previous + 1
		c.start(t, old)
		time.Sleep(10 * time.Second)
		leader := c.node(c.awaitLeaderIndex(t))
		risesAt := leader.membership.MigrationTime()
		_, err = leader.Propose(t.Context(), gated)
		if e, ok := errors.AsType[*job.Error](err); !ok || risesAt == 0 || !strings.Contains(e.Hint, risesAt.String()) {
			t.Errorf("got %+v, want a hint with the time %s", e, risesAt)
		}
	})
}

func TestCommandFilterRejectsNewWorkWhenMemoryIsFull(t *testing.T) {
	t.Parallel()
	f := commandFilter{newWorkRejection: errMemoryFull, machine: &machinetest.Machine{}}
	for _, k := range command.Kinds() {
		want := map[command.Kind]*job.Error{
			command.KindSubmit: errMemoryFull, command.KindSubmitAll: errMemoryFull, command.KindSetSchedule: errMemoryFull,
			command.KindRecordTick: errMemoryFull, command.KindTriggerSchedule: errMemoryFull, command.KindCreateBatch: errMemoryFull,
			command.KindSetJobType: errMemoryFull, command.KindSetLimit: errMemoryFull, command.KindChangeTwin: errMemoryFull,
			command.KindSetWorkflow: errMemoryFull, command.KindStartRun: errMemoryFull,
			command.KindEmitEvent: errMemoryFull, command.KindStartUpload: errMemoryFull, command.KindStartChildren: errMemoryFull,
		}[k]
		if got := f.rejectionFor(&command.Item{Command: command.New(k)}); got != want {
			t.Errorf("%s: got %v, want %v", k, got, want)
		}
	}
	if f.rejectionFor(&command.Item{}) != nil {
		t.Error("the filter rejected an item without a command")
	}
}

func TestForwardedCommandKeepsActor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.submitJob(t, 0, `"before"`)
		follower := (c.awaitLeaderIndex(t) + 1) % 3
		_, err := c.node(follower).Propose(t.Context(),
			command.Item{Actor: "ci", Command: &command.PauseQueue{Queue: "q", Paused: true}}, command.Item{Command: &command.PauseQueue{Queue: "q2", Paused: true}})
		if err != nil {
			t.Fatal(err)
		}
		c.verifyReplicasEqual(t)
		for i := range 3 {
			if q, err := c.node(i).machine.Queue("q"); err != nil || q.PausedBy != "ci" {
				t.Errorf("node %d: got queue %+v, %v; want it paused by ci", i, q, err)
			}
			if q, err := c.node(i).machine.Queue("q2"); err != nil || q.PausedBy != "" {
				t.Errorf("node %d: got queue %+v, %v; want an empty PausedBy", i, q, err)
			}
		}
		long := command.Item{Actor: strings.Repeat("x", command.MaxNameBytes+1), Command: &command.VerifyState{}}
		for i := range 3 {
			if _, err := c.node(i).Propose(t.Context(), long); job.KindOf(err) != job.Invalid {
				t.Errorf("node %d: got %v, want a validation error for the long actor name", i, err)
			}
		}
	})
}

func TestLowDiskRejectsLargePayloads(t *testing.T) {
	t.Parallel()
	for _, size := range []int{maxPayloadBytesOnLowDisk, maxPayloadBytesOnLowDisk + 1} {
		payload := make(job.JSON, size)
		for _, c := range []command.Command{
			&command.EditJob{Change: job.JobChange{Payload: payload}},
			&command.StartOperation{JobChange: job.JobChange{PayloadBytes: payload}},
			&command.RetryDeadLetters{Jobs: []job.ID{1}, NewPayload: payload},
			&command.SignalJob{Payload: payload},
			&command.SendRunMessage{Message: model.RunMessage{Kind: model.RunSignal, Payload: payload}},
		} {
			rejected := commandFilter{machine: &machinetest.Machine{}, newWorkRejection: errDiskLow, limitPayloadSize: true}.rejectionFor(&command.Item{Command: c}) != nil
			if rejected != (size > maxPayloadBytesOnLowDisk) {
				t.Errorf("%s with %d bytes: rejected = %v", c.Kind(), size, rejected)
			}
		}
		result := &command.SendRunMessage{Message: model.RunMessage{Kind: model.RunStepEnded, Payload: payload}}
		if err := (commandFilter{machine: &machinetest.Machine{}, newWorkRejection: errDiskLow, limitPayloadSize: true}).rejectionFor(&command.Item{Command: result}); err != nil {
			t.Errorf("a step result of %d bytes was rejected: %v", size, err)
		}
	}
}
