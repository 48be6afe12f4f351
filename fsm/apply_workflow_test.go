package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

func TestTriggerMemoryIsLimitedAcrossWorkflows(t *testing.T) {
	t.Parallel()
	b := setupNewest(t)
	set := func(name, source string, bytes int) *command.SetWorkflow {
		return &command.SetWorkflow{Name: name, Source: []byte(source), Triggered: bytes > 0, TriggerBytes: bytes}
	}
	const half = job.MaxTriggerBytes / 2
	b.do(set("a", "1", half))
	b.do(set("b", "1", half))
	b.reopen()
	b.refused(set("c", "1", 1), "triggers_too_large")
	b.refused(set("a", "2", half+1), "triggers_too_large")
	b.do(set("c", "1", 0))
	b.do(set("a", "2", half))
	b.do(&command.DeleteWorkflow{Name: "b"})
	b.do(set("c", "2", half))
}
