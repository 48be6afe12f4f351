package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/due"
)

func schedulePath(name string) string { return "/v1/schedules/" + url.PathEscape(name) }

// newSetScheduleCommand makes the command that gives a schedule a definition, with now as the
// moment from which a new one, or one with other times, counts.
func newSetScheduleCommand(name string, old *job.Schedule, spec *job.ScheduleSpec, now job.Time) (*command.SetSchedule, error) {
	c := &command.SetSchedule{Name: name, Spec: *spec, Anchor: now - now%job.Time(job.Second)}
	if old != nil {
		c.Rev, c.Anchor = old.Rev, old.IntervalAnchor
	}
	rule, err := cronRule(&job.Schedule{Name: name, IntervalAnchor: c.Anchor, ScheduleSpec: *spec})
	if err != nil {
		return nil, err
	}
	if old == nil || !old.SameTimes(spec) {
		c.Cursor = now
		if old != nil {
			c.Cursor = max(now, old.Cursor)
		}
		c.Next = due.Next(rule, c.Cursor)
	}
	return c, nil
}

// proposeSchedule records a command about a schedule. On a refusal the result still
// tells at which index.
func (a *API) proposeSchedule(w *response, r *http.Request, c command.Command) (command.Result, error) {
	item, err := w.commandItem(r, c)
	if err != nil {
		return command.Result{}, err
	}
	return a.proposeOne(r.Context(), w, item)
}

func isRevisionConflict(err error) bool {
	return errors.Is(err, &job.Error{Kind: job.Conflict, Code: "revision_conflict"})
}

// precondition is what must be true of a schedule for a request to change it: the headers
// If-Match and If-None-Match (RFC 9110, 13.1). The zero condition always is.
type precondition struct {
	// rev is the revision it must have; zero means any.
	rev uint64
	// exists and absent are from a *.
	exists, absent bool
}

func readPrecondition(r *http.Request) (precondition, error) {
	var c precondition
	match, none := r.Header.Values("If-Match"), r.Header.Values("If-None-Match")
	switch {
	case len(match) > 0 && len(none) > 0:
		return c, errInvalidHeader("If-None-Match", "cannot go with If-Match")
	case len(none) > 0:
		if c.absent = len(none) == 1 && strings.TrimSpace(none[0]) == "*"; !c.absent {
			return c, errInvalidHeader("If-None-Match", "must be *, which means: only when there is none yet")
		}
	case len(match) > 0:
		text := strings.TrimSpace(match[0])
		if c.exists = len(match) == 1 && text == "*"; c.exists {
			return c, nil
		}
		rev, ok := parseETag(text)
		if !ok || rev == 0 || len(match) > 1 {
			return c, errInvalidHeader("If-Match", `must be * or one revision as in an ETag, such as "1234" with its quotes`)
		}
		c.rev, c.exists = rev, true
	}
	return c, nil
}

func (c precondition) matchesSchedule(row *job.Schedule) bool {
	switch {
	case row == nil:
		return !c.exists
	case c.rev != 0 && c.rev != row.Rev:
		return false
	}
	return !c.absent
}

func (c precondition) scheduleError(name string, row *job.Schedule) error {
	var e *job.Error
	switch {
	case row == nil:
		e = job.Errorf(job.Conflict, "precondition_failed", "there is no schedule %q", name).WithHint("leave If-Match out to create it")
	case c.absent:
		e = job.Errorf(job.Conflict, "precondition_failed", "schedule %s is there already", name).WithHint("leave If-None-Match out to replace it")
	default:
		e = job.Errorf(job.Conflict, "precondition_failed", "schedule %s was changed meanwhile: its revision is %d, not %d", name, row.Rev, c.rev).
			WithHint("read it again, and repeat your change on what it is now")
	}
	f := &httpError{cause: e, status: http.StatusPreconditionFailed}
	if row != nil {
		f.revision = row.Rev
	}
	return f
}

// findScheduleMatching returns the schedule that a condition is about, nil when there is none and
// there need not be. A broken condition is said only after the leader was asked.
func (a *API) findScheduleMatching(ctx context.Context, w *response, name string, when precondition) (*job.Schedule, error) {
	for asked := false; ; asked = true {
		row, err := a.machine.Schedule(w.namespacedKey(name))
		if err != nil && !errors.Is(err, job.ErrScheduleNotFound) {
			return nil, err
		}
		if when.matchesSchedule(row) {
			return row, nil
		}
		if asked {
			return nil, when.scheduleError(name, row)
		}
		if err := a.catchUp(ctx); err != nil {
			return nil, err
		}
	}
}

// proposeScheduleChange proposes a command about a schedule that is there, for the revision that the
// request names, and returns the schedule's name.
func (a *API) proposeScheduleChange(w *response, r *http.Request, make func(name string, rev uint64) command.Command) (string, error) {
	name, err := pathName(r, "name", "a schedule")
	if err != nil {
		return "", err
	}
	when, err := readPrecondition(r)
	if err != nil {
		return "", err
	}
	if when.absent {
		return "", errInvalidHeader("If-None-Match", "makes no sense here")
	}
	res, err := a.proposeSchedule(w, r, make(name, when.rev))
	if !isRevisionConflict(err) {
		return name, wrapScheduleNotFound(name, err)
	}
	if err := a.machine.WaitApplied(r.Context(), res.Index); err != nil {
		return "", err
	}
	row, err := a.machine.Schedule(w.namespacedKey(name))
	if err != nil {
		return "", wrapScheduleNotFound(name, err)
	}
	return "", when.scheduleError(name, row)
}

func (a *API) deleteSchedule(w *response, r *http.Request, _ *query) error {
	err := a.decodeBody(w, r, maxSmallBody, true, nil, func(*decoder, fieldPath, string, []byte) {})
	if err != nil {
		return err
	}
	_, err = a.proposeScheduleChange(w, r, func(name string, rev uint64) command.Command {
		return &command.DeleteSchedule{Name: name, Rev: rev}
	})
	if err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
