package applyapi

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// crontabKey identifies the crontab from which a schedule was imported.
type crontabKey struct{ namespace, source string }

// crontabOf reads the metadata that "orrery import crontab" writes. Other schedules have no source.
func crontabOf(s *model.Schedule) crontabKey {
	source, _ := s.Template.Metadata.Get("crontab")
	return crontabKey{s.Namespace, source}
}

// warnAboutRemovedEntries warns about the schedules that remain from an earlier import of the files'
// crontabs. An entry has no name of its own, so editing it can produce a second schedule.
func (p *plan) warnAboutRemovedEntries(documents []*document) {
	defined, crontabs := map[ref]bool{}, map[crontabKey]bool{}
	for _, d := range documents {
		if d.kind != kindSchedule || !p.mayInspect(d.ref) {
			continue
		}
		defined[d.ref] = true
		if s, err := p.sandbox.Machine.Schedule(d.key()); err == nil && crontabOf(s).source != "" {
			crontabs[crontabOf(s)] = true
		}
	}
	if len(crontabs) == 0 {
		return
	}
	for s := range p.sandbox.Machine.SchedulesFrom("") {
		other, crontab := ref{kindSchedule, s.Namespace, s.Name}, crontabOf(s)
		if defined[other] || !crontabs[crontab] {
			continue
		}
		if len(p.warnings) >= maxProblems {
			p.warnings = append(p.warnings, "more schedules from these crontabs are not in these files")
			return
		}
		remove := job.ActionDeleteSchedule.On(s.Name).In(s.Namespace).AsCommand()
		p.warnings = append(p.warnings, fmt.Sprintf("%s from the crontab %q is not in these files, but still exists; if you edited or removed its entry, run %s",
			other, crontab.source, remove))
	}
}
