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

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// ServiceConfig configures [RegisterService].
type ServiceConfig struct {
	// Units lists the systemd units that jobs may query and control. Each entry is a [path.Match]
	// pattern, such as "nginx" or "app-*.timer". If a pattern does not end in a unit type,
	// ".service" is appended.
	Units []string
}

// unitSuffixes lists the suffixes of the systemd unit types.
var unitSuffixes = []string{
	".service", ".socket", ".timer", ".target", ".path", ".mount", ".automount", ".slice", ".scope", ".swap", ".device",
}

// serviceHandler implements the service.* job types.
type serviceHandler struct{ allowedUnits []string }

// dbusMethodsByAction maps each supported action to its D-Bus method.
var dbusMethodsByAction = map[string]func(c *dbus.Conn, ctx context.Context, unit, mode string, done chan<- string) (int, error){
	"start":   (*dbus.Conn).StartUnitContext,
	"stop":    (*dbus.Conn).StopUnitContext,
	"restart": (*dbus.Conn).RestartUnitContext,
	"reload":  (*dbus.Conn).ReloadUnitContext,
}

// RegisterService adds the handlers service.status, service.start, service.stop, service.restart
// and service.reload to the agent. The handlers operate on the systemd units that match cfg.Units.
// Each handler takes a payload such as {"unit":"nginx"} and returns a [ServiceStatus].
// RegisterService returns an error if a pattern is invalid.
func RegisterService(a *agent.Agent, cfg ServiceConfig) error {
	s := &serviceHandler{}
	for _, pattern := range cfg.Units {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" || strings.Contains(pattern, "/") {
			return fmt.Errorf("invalid unit pattern %q; use a pattern such as nginx or app-*.timer", pattern)
		}
		s.allowedUnits = append(s.allowedUnits, normalizeUnitName(pattern))
	}

	handle(a, "service.status", func(ctx context.Context, _ *agent.RawJob, p *payloads.Service) (*ServiceStatus, error) {
		return s.run(ctx, p, "")
	})
	for action := range dbusMethodsByAction {
		handle(a, "service."+action, func(ctx context.Context, _ *agent.RawJob, p *payloads.Service) (*ServiceStatus, error) {
			return s.run(ctx, p, action)
		})
	}
	return nil
}

// normalizeUnitName appends ".service" to a name without a unit type suffix, as systemctl does.
func normalizeUnitName(name string) string {
	if slices.Contains(unitSuffixes, path.Ext(name)) {
		return name
	}
	return name + ".service"
}

// ServiceStatus is the state of a unit as reported by systemd. It is the result of every service.*
// handler.
type ServiceStatus struct {
	Unit        string    `json:"unit"`
	Description string    `json:"description,omitempty"`
	Load        string    `json:"load"`   // such as loaded, not-found or masked
	Active      string    `json:"active"` // such as active, inactive, failed or activating
	Sub         string    `json:"sub"`    // such as running, exited or dead
	Enabled     string    `json:"enabled,omitempty"`
	Since       time.Time `json:"since,omitzero"`
	PID         uint32    `json:"pid,omitempty"`
	Restarts    uint32    `json:"restarts,omitempty"`
	ExitCode    int32     `json:"exit_code,omitempty"`
	// Result is the reason why the service failed, such as "exit-code" or "timeout". It is empty
	// after a success.
	Result string `json:"result,omitempty"`

	skipped bool // a condition was not met at the last start
}

// run performs an action, such as "restart", on the unit named in the payload, and returns the
// unit's new status. If the action is empty, run only reads the status.
func (s *serviceHandler) run(ctx context.Context, payload *payloads.Service, action string) (*ServiceStatus, error) {
	unit := normalizeUnitName(payload.Unit)
	isAllowed := slices.ContainsFunc(s.allowedUnits, func(pattern string) bool {
		ok, _ := path.Match(pattern, unit)
		return ok
	})
	if !isAllowed {
		return nil, notAllowedError("this agent allows only the units %s, not %s", strings.Join(s.allowedUnits, ", "), unit)
	}

	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return nil, agent.Permanent(newHandlerError("no_systemd",
			"the service handlers require systemd, but the agent cannot connect to it: %s", err))
	}
	defer conn.Close()

	result := ""
	if action != "" {
		result, err = runUnitAction(ctx, conn, unit, action)
		if err != nil {
			return nil, err
		}
	}

	status, err := readUnitStatus(ctx, conn, unit)
	if err != nil {
		return nil, systemdError(unit, err)
	}
	if action == "" {
		return status, nil
	}
	return status, status.check(action, result)
}

// unitPollInterval is how often runUnitAction checks that its job still exists.
const unitPollInterval = time.Second

// runUnitAction starts a systemd job, waits for it to finish and returns its result.
func runUnitAction(ctx context.Context, conn *dbus.Conn, unit, action string) (string, error) {
	done := make(chan string, 1)
	if _, err := dbusMethodsByAction[action](conn, ctx, unit, "replace", done); err != nil {
		return "", systemdError(unit, err)
	}

	// The result never arrives if the bus or systemd restarts, so also poll whether the job still exists.
	// Give up only after two misses in a row, because the result may still be in transit at the first one.
	for misses := 0; misses < 2; {
		select {
		case result := <-done:
			return result, nil
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-time.After(unitPollInterval):
		}
		misses++
		if conn.Connected() && hasPendingJob(ctx, conn, unit) {
			misses = 0
		}
	}
	return "", newHandlerError("service", "the outcome of the %s of %s is unknown, because systemd did not report it; systemd or D-Bus may have restarted",
		action, unit)
}

// hasPendingJob reports whether systemd has a job for the unit. The property Job is a pair of an ID and an
// object path, and the ID 0 means that there is no job.
func hasPendingJob(ctx context.Context, conn *dbus.Conn, unit string) bool {
	properties, err := conn.GetUnitPropertiesContext(ctx, unit)
	idAndPath, _ := properties["Job"].([]any)
	return err == nil && !slices.Contains(idAndPath, any(uint32(0)))
}

// check returns an error unless an action took effect. The result "done" is not enough: systemd
// also reports it for a unit that it skipped, or whose process exited immediately.
func (s *ServiceStatus) check(action, result string) error {
	isStop := action == "stop"
	crashed := s.Active == "failed" || (s.Sub == "auto-restart" && s.Result != "")
	isWrongState := crashed
	if isStop {
		isWrongState = s.Active == "active"
	}

	switch {
	case result != "done", isWrongState:
		return newHandlerError("service", "%s of %s finished with result %q, and the unit's state is %s (%s); "+
			"run `journalctl -u %s` on the machine for details", action, s.Unit, result, s.Active, s.Result, s.Unit)
	case !isStop && s.skipped:
		return newHandlerError("service", "systemd skipped the %s of %s because a condition is not met; run `systemctl status %s` on the machine for details",
			action, s.Unit, s.Unit)
	}
	return nil
}

// systemdError converts an error from systemd to a job error.
func systemdError(unit string, err error) error {
	busErr, ok := errors.AsType[godbus.Error](err)
	if !ok {
		return newHandlerError("service", "%s: %s", unit, err)
	}

	switch busErr.Name {
	case "org.freedesktop.systemd1.NoSuchUnit":
		return agent.Permanent(newHandlerError("not_found", "unit %s does not exist", unit))
	case "org.freedesktop.DBus.Error.AccessDenied", "org.freedesktop.DBus.Error.InteractiveAuthorizationRequired":
		username := "the agent's user"
		if u, err := user.Current(); err == nil {
			username = u.Username
		}
		return notAllowedError("systemd denied access to %s; run the agent as root, "+
			"or grant its user org.freedesktop.systemd1.manage-units in polkit", username)
	}
	return newHandlerError("service", "%s: %s", unit, busErr.Error())
}

func readUnitStatus(ctx context.Context, conn *dbus.Conn, unit string) (*ServiceStatus, error) {
	properties, err := conn.GetUnitPropertiesContext(ctx, unit)
	if err != nil {
		return nil, err
	}

	status := &ServiceStatus{Unit: unit}
	set := func(field any, name string) {
		if v, ok := properties[name]; ok {
			_ = godbus.Store([]any{v}, field) // skip a property of an unexpected type; types can vary by systemd version
		}
	}

	set(&status.Description, "Description")
	set(&status.Load, "LoadState")
	set(&status.Active, "ActiveState")
	set(&status.Sub, "SubState")
	set(&status.Enabled, "UnitFileState")

	var since uint64 // microseconds
	set(&since, "StateChangeTimestamp")
	if since > 0 {
		status.Since = time.UnixMicro(int64(since)).UTC()
	}

	var conditionCheckedAt uint64
	conditionMet := true
	set(&conditionCheckedAt, "ConditionTimestamp")
	set(&conditionMet, "ConditionResult")
	status.skipped = status.Active == "inactive" && conditionCheckedAt > 0 && !conditionMet

	if status.Load == "not-found" {
		return nil, godbus.Error{Name: "org.freedesktop.systemd1.NoSuchUnit"}
	}

	// Only a service has the remaining properties. Replacing the map makes set read from the new one.
	if !strings.HasSuffix(unit, ".service") {
		return status, nil
	}
	properties, err = conn.GetUnitTypePropertiesContext(ctx, unit, "Service")
	if err != nil {
		return nil, err
	}
	set(&status.PID, "MainPID")
	set(&status.Restarts, "NRestarts")
	set(&status.ExitCode, "ExecMainStatus")
	set(&status.Result, "Result")
	if status.Result == "success" {
		status.Result = ""
	}
	return status, nil
}
