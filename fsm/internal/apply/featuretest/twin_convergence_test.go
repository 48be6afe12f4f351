package featuretest

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTwinConvergenceFollowsSessionsAndErrors(t *testing.T) {
	t.Parallel()
	const state = `{"mode":"day"}`
	h := machinetest.New(t, fsm.Config{})
	connect := func(session string, status job.AgentStatus) command.Command {
		return &command.SetAgent{Agent: model.Agent{ID: "a", Session: session, Status: status}}
	}
	h.MustApply(connect("first", job.AgentReady))
	h.MustApply(&command.ChangeTwin{Agents: []model.Key{"a"}, Patch: job.JSON(state)})
	version := h.Machine.Twin("a").Desired.Version
	outcome := func(session, patch, failure string) command.Command {
		c := twinReport("a", patch, version)
		c.Session, c.Error = session, failure
		return c
	}
	reportedEvents := func() int {
		return len(slices.DeleteFunc(machinetest.AllFeedEvents(t, h.Machine), func(e model.Event) bool { return e.Type != job.TwinReportedSet }))
	}
	for _, step := range []struct {
		name             string
		command          command.Command
		converged, event bool
	}{
		{"a success", outcome("first", state, ""), true, true},
		{"the same success", outcome("first", state, ""), true, false},
		{"a status change", connect("first", job.AgentDraining), true, false},
		{"a failure", outcome("first", `{}`, "stuck"), false, true},
		{"a retry", outcome("first", state, ""), true, true},
		{"a new session", connect("second", job.AgentReady), false, true},
		{"a sensor reading", twinReport("a", `{"temperature":20}`, 0), false, true},
		{"a report of all desired values", twinReport("a", state, 0), true, true},
		{"a third session", connect("third", job.AgentReady), false, true},
		{"a fourth session", connect("fourth", job.AgentReady), false, false},
	} {
		before := reportedEvents()
		h.MustApply(step.command)
		converged, event := h.Machine.Twin("a").Difference() == nil, reportedEvents() > before
		if converged != step.converged || event != step.event {
			t.Errorf("after %s: got converged=%t and event=%t, want %t and %t", step.name, converged, event, step.converged, step.event)
		}
	}
	h.MustReject(outcome("third", state, ""), "unavailable")
}
