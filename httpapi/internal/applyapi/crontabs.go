package applyapi

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
)

// crontabEntry returns the fingerprint that "orrery import crontab" gave a schedule. It returns "" for
// any other resource.
func crontabEntry(m *fsm.Machine, r ref) string {
	if r.kind != kindSchedule {
		return ""
	}

	s, err := m.Schedule(r.key())
	if err != nil {
		return ""
	}
	entry, _ := s.Template.Metadata.Get("crontab_entry")
	return entry
}

// errImportedNameInUse rejects an imported schedule that would replace a different one. The importer works
// offline, so it cannot avoid the names that are in use.
func errImportedNameInUse(r ref) error {
	return conflictf("a schedule of this name exists, and was not imported from the same crontab entry; "+
		"rename the new schedule and its alerts in the file, or first delete the old one with %s",
		job.ActionDeleteSchedule.On(r.name).In(r.namespace).AsCommand())
}
