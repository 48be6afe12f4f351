//go:build linux

package chaos

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
)

// registerState is the model's state of a register. A register is a job that no agent handles.
type registerState struct {
	rev       uint64
	cancelled bool
}

// registerModel treats one job as a register that can be read, cancelled and retried, and specifies
// how those operations behave in sequence. The initial revision is 1, because the job is submitted
// before the recorded history starts.
var registerModel = porcupine.Model{
	Init: func() any { return registerState{rev: 1} },
	Step: func(state, input, _ any) (bool, any) {
		s, o := state.(registerState), input.(registerOp)
		switch o.Kind {
		case opRead:
			want := "pending"
			if s.cancelled {
				want = "cancelled"
			}
			return o.State == want && o.Rev == s.rev, s
		case opCancel, opRetry:
			// Only a pending job can be cancelled, and only a cancelled job can be retried.
			possible := s.cancelled == (o.Kind == opRetry)
			if !o.OutcomeUnknown && o.Succeeded != possible {
				return false, s
			}
			if possible {
				s = registerState{rev: s.rev + 1, cancelled: o.Kind == opCancel}
			}
			return true, s
		}
		return false, s
	},
	DescribeOperation: func(input, _ any) string {
		o := input.(registerOp)
		what := [...]string{"read", "cancel", "retry"}[o.Kind]
		switch {
		case o.Kind == opRead:
			return fmt.Sprintf("read n%d → %s, revision %d", o.NodeIndex+1, o.State, o.Rev)
		case o.OutcomeUnknown:
			return what + " → ?"
		case o.Succeeded:
			return what + " → done"
		default:
			return what + " → rejected"
		}
	},
	DescribeState: func(state any) string {
		s := state.(registerState)
		return fmt.Sprintf("revision %d, cancelled %t", s.rev, s.cancelled)
	},
}

// toPorcupineOps converts a history to Porcupine operations. An operation with an unknown outcome
// is modeled as never returning.
func toPorcupineOps(ops []registerOp) []porcupine.Operation {
	out := make([]porcupine.Operation, 0, len(ops))
	for _, o := range ops {
		end := o.ReturnedAt
		if o.OutcomeUnknown {
			end = math.MaxInt64
		}
		out = append(out, porcupine.Operation{ClientId: o.Client, Input: o, Call: o.CalledAt, Return: end})
	}
	return out
}

// checkLinearizable checks that the history of every register is linearizable (invariant 5). If
// Porcupine times out, that also counts as a violation, because nothing was proved.
func checkLinearizable(all []*register, l *violationLog, dir string) {
	for _, r := range all {
		result, info := porcupine.CheckOperationsVerbose(registerModel, toPorcupineOps(r.opHistory), 30*time.Second)
		if result == porcupine.Ok {
			continue
		}
		htmlFile := filepath.Join(dir, fmt.Sprintf("register-%d.html", r.jobID))
		if out, err := os.Create(htmlFile); err == nil {
			_ = porcupine.Visualize(registerModel, info, out)
			_ = out.Close()
		}
		l.add(5, "linearizability check of register %d (%d operations, %d with an unknown outcome) returned %s; see %s",
			r.jobID, len(r.opHistory), r.unknownWriteCount, result, filepath.Base(htmlFile))
	}
}
