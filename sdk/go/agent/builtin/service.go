package builtin

import (
	"context"
	"errors"
	"fmt"
	"os/user"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// ServiceConfig says which units RegisterService may touch.
type ServiceConfig struct {
	// Units are patterns such as nginx or app-*; without the kind of a unit they are services.
	Units []string
}

// unitSuffixes are the endings of the names of units.
var unitSuffixes = []string{".service", ".socket", ".timer", ".target", ".path", ".mount", ".automount", ".slice", ".scope", ".swap", ".device"}

// serviceHandler are the units of systemd that jobs may start and stop.
type serviceHandler struct{ allowedUnits []string }

// dbusMethodsByAction are what can be done to a unit.
var dbusMethodsByAction = map[string]func(c *dbus.Conn, ctx context.Context, unit, mode string, done chan<- string) (int, error){
	"start":   (*dbus.Conn).StartUnitContext,
	"stop":    (*dbus.Conn).StopUnitContext,
	"restart": (*dbus.Conn).RestartUnitContext,
	"reload":  (*dbus.Conn).ReloadUnitContext,
}

// RegisterService gives a the handlers service.status, service.start, service.stop, service.restart and
// service.reload, for units of systemd that fit the configuration. The payload is {"unit":"nginx"}.
func RegisterService(a *agent.Agent, cfg ServiceConfig) error {
	s := &serviceHandler{}
	for _, pattern := range cfg.Units {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" || strings.Contains(pattern, "/") {
			return fmt.Errorf("%q is no pattern such as nginx or app-*.timer", pattern)
		}
		s.allowedUnits = append(s.allowedUnits, normalizeUnitName(pattern))
	}
	agent.Handle(a, "service.status", func(ctx context.Context, j *agent.Job[job.JSON]) (*ServiceStatus, error) {
		return s.run(ctx, j, "")
	})
	for action := range dbusMethodsByAction {
		agent.Handle(a, "service."+action, func(ctx context.Context, j *agent.Job[job.JSON]) (*ServiceStatus, error) {
			return s.run(ctx, j, action)
		})
	}
	return nil
}

// normalizeUnitName completes a name as systemctl does.
func normalizeUnitName(name string) string {
	if slices.Contains(unitSuffixes, path.Ext(name)) {
		return name
	}
	return name + ".service"
}

// ServiceStatus is the state of a unit, in the words of systemd.
type ServiceStatus struct {
	Unit        string    `json:"unit"`
	Description string    `json:"description,omitempty"`
	Load        string    `json:"load"`   // loaded, not-found, masked
	Active      string    `json:"active"` // active, inactive, failed, activating
	Sub         string    `json:"sub"`    // running, exited, dead
	Enabled     string    `json:"enabled,omitempty"`
	Since       time.Time `json:"since,omitzero"`
	PID         uint32    `json:"pid,omitempty"`
	Restarts    uint32    `json:"restarts,omitempty"`
	ExitCode    int32     `json:"exit_code,omitempty"`
	// Result is why it has failed, such as exit-code or timeout.
	Result string `json:"result,omitempty"`
}

// run does something to a unit, nothing for "", and returns how it is then.
func (s *serviceHandler) run(ctx context.Context, j *agent.Job[job.JSON], action string) (*ServiceStatus, error) {
	var p struct {
		Unit string `json:"unit"`
	}
	if err := decodePayload(j, &p, `{"unit":"nginx"}`); err != nil {
		return nil, err
	}
	if p.Unit == "" || strings.ContainsAny(p.Unit, "/*?[] \x00") {
		return nil, badPayloadError("must name a unit, as in {\"unit\":\"nginx\"}")
	}
	unit := normalizeUnitName(p.Unit)
	if !slices.ContainsFunc(s.allowedUnits, func(pattern string) bool { ok, _ := path.Match(pattern, unit); return ok }) {
		return nil, notAllowedError("this agent works with the units %s, not with %s", strings.Join(s.allowedUnits, ", "), unit)
	}
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return nil, agent.Permanent(newHandlerError("no_systemd", "this machine has no systemd that the agent can reach (%s); service.… works only with it", err))
	}
	defer conn.Close()
	result := ""
	if action != "" {
		if result, err = runUnitAction(ctx, conn, unit, action); err != nil {
			return nil, err
		}
	}
	st, err := readUnitStatus(ctx, conn, unit)
	if err != nil {
		return nil, systemdError(unit, err)
	}
	if result != "" && result != "done" {
		return nil, newHandlerError("service", "%s of %s has ended as %q; the unit is %s (%s): `journalctl -u %s` on the machine says more", action, unit, result, st.Active, st.Result, unit)
	}
	return st, nil
}

// runUnitAction starts a job of systemd, and waits for its end.
func runUnitAction(ctx context.Context, conn *dbus.Conn, unit, action string) (string, error) {
	done := make(chan string, 1)
	if _, err := dbusMethodsByAction[action](conn, ctx, unit, "replace", done); err != nil {
		return "", systemdError(unit, err)
	}
	select {
	case result := <-done:
		return result, nil
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// systemdError is the failure for an answer of systemd.
func systemdError(unit string, err error) error {
	e, ok := errors.AsType[godbus.Error](err)
	if !ok {
		return newHandlerError("service", "%s: %s", unit, err)
	}
	switch e.Name {
	case "org.freedesktop.systemd1.NoSuchUnit":
		return agent.Permanent(newHandlerError("not_found", "there is no unit %s", unit))
	case "org.freedesktop.DBus.Error.AccessDenied", "org.freedesktop.DBus.Error.InteractiveAuthorizationRequired":
		username := "the agent's user"
		if u, err := user.Current(); err == nil {
			username = u.Username
		}
		return notAllowedError("systemd doesn't let %s do this: run the agent as root, or allow it org.freedesktop.systemd1.manage-units in polkit", username)
	}
	return newHandlerError("service", "%s: %s", unit, e.Error())
}

func readUnitStatus(ctx context.Context, conn *dbus.Conn, unit string) (*ServiceStatus, error) {
	p, err := conn.GetUnitPropertiesContext(ctx, unit)
	if err != nil {
		return nil, err
	}
	s := &ServiceStatus{Unit: unit}
	set := func(to any, name string) {
		if v, ok := p[name]; ok {
			_ = godbus.Store([]any{v}, to) // another type is another version of systemd
		}
	}
	set(&s.Description, "Description")
	set(&s.Load, "LoadState")
	set(&s.Active, "ActiveState")
	set(&s.Sub, "SubState")
	set(&s.Enabled, "UnitFileState")
	var since uint64 // microseconds
	if set(&since, "StateChangeTimestamp"); since > 0 {
		s.Since = time.UnixMicro(int64(since)).UTC()
	}
	if s.Load == "not-found" {
		return nil, godbus.Error{Name: "org.freedesktop.systemd1.NoSuchUnit"}
	}
	if !strings.HasSuffix(unit, ".service") {
		return s, nil
	}
	if p, err = conn.GetUnitTypePropertiesContext(ctx, unit, "Service"); err != nil {
		return nil, err
	}
	set(&s.PID, "MainPID")
	set(&s.Restarts, "NRestarts")
	set(&s.ExitCode, "ExecMainStatus")
	if set(&s.Result, "Result"); s.Result == "success" {
		s.Result = ""
	}
	return s, nil
}
