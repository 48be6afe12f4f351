package fsm

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
)

// EntryError reports the log entry that stopped the state machine.
type EntryError struct {
	Index uint64
	// Command describes the command that failed. It is "" if the entry failed outside its commands.
	Command string
	Err     error
}

func (e *EntryError) Error() string {
	entry := fmt.Sprintf("log entry %d", e.Index)
	if e.Command != "" {
		entry += " (" + e.Command + ")"
	}
	return "cannot apply " + entry + ": " + database.Problem(e.Err)
}

func (e *EntryError) Unwrap() error { return e.Err }

// FatalEntry returns the index of the entry that caused err, if a replay is likely to fail there
// again. It returns false if a newer version or a working disk would apply the entry, because
// advice to drop that entry would lose data for no reason.
func FatalEntry(err error) (index uint64, ok bool) {
	e, ok := errors.AsType[*EntryError](err)
	if !ok {
		return 0, false
	}

	_, needsUpgrade := errors.AsType[*command.UnknownKindError](err)
	cause, ok := errors.AsType[*job.Error](err)
	hasOwnFix := ok && cause.Kind == job.Unavailable && !database.IsMissingOrDamaged(err)
	return e.Index, !needsUpgrade && !hasOwnFix
}
