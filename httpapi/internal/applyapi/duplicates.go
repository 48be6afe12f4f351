package applyapi

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// warnAboutDuplicateCommands warns about each new schedule whose command also belongs to a schedule that
// the files do not define. This usually means that the schedule was renamed and will now run twice.
func (p *plan) warnAboutDuplicateCommands(documents []*document) {
	created := map[commandKey]*change{}
	for _, c := range p.changes {
		if c.kind != kindSchedule || c.action != api.ResourceCreate || !p.mayInspect(c.ref) {
			continue
		}
		if s, err := p.sandbox.Machine.Schedule(c.key()); err == nil && s.Template.Type == "exec" {
			created[commandKeyOf(s)] = c
		}
	}
	if len(created) == 0 {
		return
	}

	defined := map[ref]bool{}
	for _, d := range documents {
		defined[d.ref] = true
	}

	for s := range p.sandbox.Machine.SchedulesFrom("") {
		other := ref{kindSchedule, s.Namespace, s.Name}
		if s.Template.Type != "exec" || defined[other] {
			continue
		}

		key := commandKeyOf(s)
		if c := created[key]; c != nil {
			remove := job.ActionDeleteSchedule.On(s.Name).In(s.Namespace).AsCommand()
			c.warnings = append(c.warnings, fmt.Sprintf("%s runs the same command as %s, which is not in these files; if you renamed it, run %s",
				c.ref, other, remove))
			delete(created, key)
		}
	}
}

// commandKey is equal for exec schedules that run the same command in the same place.
type commandKey [sha256.Size]byte

func commandKeyOf(s *model.Schedule) commandKey {
	var command struct{ Argv, User, Dir, Stdin json.RawMessage }
	_ = json.Unmarshal(s.Template.Payload, &command) // the payload was validated when it was saved
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", s.Namespace, s.Template.Queue, s.Template.Requires, command))
}
