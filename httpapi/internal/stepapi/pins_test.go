package stepapi

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestPinChildren(t *testing.T) {
	pinned := func(jobType, version string) job.Capability {
		return job.Capability{Type: jobType, Version: version, Pin: true}
	}
	agent := func(id, queue string, handlers ...job.Capability) *model.Agent {
		return &model.Agent{ID: id, Status: job.AgentReady, Queues: []string{queue}, Capabilities: handlers}
	}
	plain := job.Capability{Type: "plain"}
	agents := []*model.Agent{
		agent("new", "q", pinned("order", "2"), pinned("added", "2"), plain),
		agent("other", "q", pinned("order", "1"), pinned("pack", "8")),
		agent("own", "q", pinned("order", "1"), pinned("pack", "7"), plain, job.Capability{Type: "built", Version: "abc"}),
		agent("slow", "slow", pinned("order", "1"), plain),
		agent("mailer", "q", pinned("mail", "1")),
	}
	for _, tt := range []struct{ parent, pin, queue, child, want string }{
		{"order", "1", "q", "pack", "7"},
		{"order", "1", "q", "plain", "order@1"},
		{"order", "1", "q", "built", "order@1"},
		{"order", "1", "slow", "plain", "order@1"},
		{"order", "1", "q", "mail", "1"},
		{"order", "1", "q", "added", ""},
		{"order", "1", "unserved", "plain", ""},
		{"plain", "order@1", "q", "built", "order@1"},
		{"plain", "order@1", "q", "pack", "7"},
	} {
		parent := &model.Job{Spec: &model.Spec{Type: tt.parent}, PinnedVersion: tt.pin, Agent: "own"}
		children := []command.Child{{Run: new(model.RunSpec)}, {Job: &command.Submit{Spec: model.Spec{Type: tt.child, Queue: tt.queue}}}}
		pinChildren(parent, children, agents)
		if got := children[1].PinnedVersion; got != tt.want {
			t.Errorf("%+v: got pin %q", tt, got)
		}
	}
}
