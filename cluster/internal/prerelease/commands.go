package prerelease

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// Version 0.1.0 removed the kind report_ticks, and lowered each later kind by one.
const (
	kindReportTicks = 68
	lastKind        = 116
)

func currentKind(kind uint8) (uint8, error) {
	switch {
	case kind == kindReportTicks:
		return 0, errors.New("it reports the ticks of a local schedule")
	case kind > lastKind:
		return 0, fmt.Errorf("it has the unknown command kind %d", kind)
	case kind > kindReportTicks:
		return kind - 1, nil
	}
	return kind, nil
}

// Entry translates a log entry that the caller knows to be from before version 0.1.0.
func Entry(data []byte) ([]byte, error) {
	entry, err := command.DecodeRenumbered(data, currentKind)
	if err != nil {
		return nil, err
	}
	defer entry.Release()

	for _, item := range entry.Items {
		if c, ok := item.Command.(*command.SetSchedule); ok {
			c.Spec.RequireFormerAgent()
		}
	}
	return entry.Append(nil)
}

// ScheduleEdits returns the commands that make the local schedules among rows require their agents.
// They are ordinary edits, which every version applies in the same way.
func ScheduleEdits(rows []*model.Schedule) (edits []command.Item) {
	for _, row := range rows {
		if row.FormerAgent == "" {
			continue
		}
		edit := &command.SetSchedule{Name: row.Name, Spec: row.ScheduleSpec, ExpectedRev: row.Rev}
		edit.Spec.RequireFormerAgent()
		edits = append(edits, command.Item{
			Namespace: row.Namespace,
			Actor:     row.UpdatedBy, // the same identity stays responsible
			Command:   edit,
		})
	}
	return edits
}
