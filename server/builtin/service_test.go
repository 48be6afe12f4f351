//go:build unix

package builtin

import (
	"bufio"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/godbus/dbus/v5"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// fakeSystemd simulates the system bus and systemd for the real D-Bus client library.
type fakeSystemd struct {
	mu                sync.Mutex
	conns             []*dbus.Conn
	activeStateByUnit map[string]string
}

// newFakeSystemd listens on a socket and points the D-Bus library at it.
func newFakeSystemd(t *testing.T) *fakeSystemd {
	t.Helper()
	s := &fakeSystemd{activeStateByUnit: map[string]string{"nginx.service": "inactive", "broken.service": "inactive", "ssh.service": "active"}}
	for _, name := range []string{"b-crash", "b-skipped", "b-lost", "b-hangup"} {
		s.activeStateByUnit[name+".service"] = "inactive"
	}
	path := filepath.Join(t.TempDir(), "bus")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+path)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(t, c)
		}
	}()
	return s
}

// serve exports the fake D-Bus objects to the client connected on c.
//
// The fake uses the D-Bus client library too, so both ends are clients that expect to authenticate
// with a server. A goroutine between them plays that server: it authenticates each end and then
// copies data in both directions.
func (s *fakeSystemd) serve(t *testing.T, c net.Conn) {
	ours, theirs := net.Pipe()
	conn, err := dbus.NewConn(ours)
	if err != nil {
		t.Error(err)
		return
	}
	go func() {
		a, b := authenticateDBus(c), authenticateDBus(theirs)
		go func() {
			_, _ = io.Copy(c, b)
			_ = c.Close()
		}()
		_, _ = io.Copy(theirs, a)
		_ = theirs.Close()
	}()
	for _, e := range []struct {
		path, name string
	}{{"/org/freedesktop/DBus", "org.freedesktop.DBus"}, {"/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"}} {
		if err := conn.Export(s, dbus.ObjectPath(e.path), e.name); err != nil {
			t.Error(err)
		}
	}
	if err := conn.ExportSubtree(s, "/org/freedesktop/systemd1/unit", "org.freedesktop.DBus.Properties"); err != nil {
		t.Error(err)
	}
	s.mu.Lock()
	s.conns = append(s.conns, conn)
	s.mu.Unlock()
	if err := conn.Auth([]dbus.Auth{dbus.AuthExternal("0")}); err != nil {
		t.Error(err)
	}
}

// authenticateDBus performs the server side of D-Bus authentication and returns a reader for the
// rest of the client's data.
func authenticateDBus(c net.Conn) io.Reader {
	in := bufio.NewReader(c)
	_, _ = in.ReadByte()
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return in
		}
		reply := "ERROR"
		switch fields := strings.Fields(line); {
		case fields[0] == "BEGIN":
			return in
		case len(fields) == 1 && fields[0] == "AUTH":
			reply = "REJECTED EXTERNAL"
		case fields[0] == "AUTH", fields[0] == "DATA":
			reply = "OK 00112233445566778899aabbccddeeff"
		}
		if _, err := io.WriteString(c, reply+"\r\n"); err != nil {
			return in
		}
	}
}

// Hello implements the first method that a D-Bus client calls.
func (s *fakeSystemd) Hello() (string, *dbus.Error) { return ":1.1", nil }

// AddMatch does nothing, because every client receives every signal.
func (s *fakeSystemd) AddMatch(string) *dbus.Error { return nil }

// StartUnit activates the unit immediately.
func (s *fakeSystemd) StartUnit(unit, _ string) (dbus.ObjectPath, *dbus.Error) {
	return s.runUnitJob(unit, "active")
}

// StopUnit deactivates the unit immediately.
func (s *fakeSystemd) StopUnit(unit, _ string) (dbus.ObjectPath, *dbus.Error) {
	return s.runUnitJob(unit, "inactive")
}

// ReloadUnit always fails with an authorization error.
func (s *fakeSystemd) ReloadUnit(string, string) (dbus.ObjectPath, *dbus.Error) {
	return "", dbus.NewError("org.freedesktop.DBus.Error.InteractiveAuthorizationRequired", nil)
}

func (s *fakeSystemd) runUnitJob(unit, state string) (dbus.ObjectPath, *dbus.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.activeStateByUnit[unit] == "" {
		return "", dbus.NewError("org.freedesktop.systemd1.NoSuchUnit", nil)
	}
	result := "done"
	const job = dbus.ObjectPath("/org/freedesktop/systemd1/job/7")
	switch strings.TrimSuffix(unit, ".service") {
	case "broken":
		state, result = "failed", "failed"
	case "b-crash":
		state = "failed"
	case "b-skipped":
		state = "inactive"
	case "b-lost", "b-hangup":
		return job, nil
	}
	s.activeStateByUnit[unit] = state
	for _, c := range s.conns {
		_ = c.Emit("/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager.JobRemoved", uint32(7), job, unit, result)
	}
	return job, nil
}

// GetAll returns the properties of a unit.
func (s *fakeSystemd) GetAll(m dbus.Message, kind string) (map[string]dbus.Variant, *dbus.Error) {
	path, _ := m.Headers[dbus.FieldPath].Value().(dbus.ObjectPath)
	unit := strings.NewReplacer("_2e", ".", "_2d", "-").Replace(filepath.Base(string(path)))
	s.mu.Lock()
	defer s.mu.Unlock()
	if unit == "b-hangup.service" {
		for _, c := range s.conns {
			_ = c.Close()
		}
	}
	state := s.activeStateByUnit[unit]
	if strings.HasSuffix(kind, ".Service") {
		return map[string]dbus.Variant{"MainPID": dbus.MakeVariant(uint32(42)), "Result": dbus.MakeVariant("exit-code")}, nil
	}
	load := "loaded"
	if state == "" {
		load = "not-found"
	}
	return map[string]dbus.Variant{
		"LoadState": dbus.MakeVariant(load), "ActiveState": dbus.MakeVariant(state), "StateChangeTimestamp": dbus.MakeVariant(uint64(1e15)),
		"ConditionResult": dbus.MakeVariant(unit != "b-skipped.service"), "ConditionTimestamp": dbus.MakeVariant(uint64(1e15)),
		"Job": dbus.MakeVariant(struct {
			ID   uint32
			Path dbus.ObjectPath
		}{0, "/"}),
	}, nil
}

func TestService(t *testing.T) {
	newFakeSystemd(t)
	n := startAgentWithHandlers(t, func(a *agent.Agent) {
		if err := RegisterService(a, ServiceConfig{Units: []string{"nginx", "b*", "app-*.timer"}}); err != nil {
			t.Fatal(err)
		}
	})
	for _, step := range []struct{ typ, state string }{{"status", "inactive"}, {"start", "active"}, {"status", "active"}, {"stop", "inactive"}} {
		if s := decodeResult[ServiceStatus](t, n.runJob("service."+step.typ, `{"unit":"nginx"}`)); s.Active != step.state || s.Unit != "nginx.service" || s.PID != 42 || s.Since.Year() != 2001 {
			t.Errorf("%s: got %+v", step.typ, s)
		}
	}
	for _, tt := range []struct{ typ, unit, kind, words string }{
		{"start", "broken", "service", `finished with result "failed", and the unit's state is failed (exit-code)`},
		{"start", "b-crash", "service", "state is failed"},
		{"start", "b-skipped", "service", "condition"},
		{"start", "b-lost", "service", "unknown"},
		{"start", "b-hangup", "service", "unknown"},
		{"reload", "nginx", "not_allowed", "polkit"},
		{"start", "bad", "not_found", "unit bad.service does not exist"},
		{"status", "bad", "not_found", "unit bad.service does not exist"},
		{"stop", "ssh", "not_allowed", "this agent allows only the units nginx.service, b*.service, app-*.timer, not ssh.service"},
		{"stop", "b.target", "not_allowed", "not b.target"},
		{"stop", "b*", "bad_payload", "must specify a unit"},
		{"stop", "", "bad_payload", "must specify a unit"},
	} {
		t.Run(tt.typ+" "+tt.unit, func(t *testing.T) {
			n.t = t
			assertFailure(t, n.runJob("service."+tt.typ, `{"unit":"`+tt.unit+`"}`), tt.kind, tt.words)
		})
	}
}

func TestServiceWithoutSystemd(t *testing.T) {
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+filepath.Join(t.TempDir(), "none"))
	n := startAgentWithHandlers(t, func(a *agent.Agent) {
		if err := RegisterService(a, ServiceConfig{Units: []string{"b*"}}); err != nil {
			t.Fatal(err)
		}
	})
	// Accept two error kinds. When the test runs as root, the D-Bus library falls back to a direct
	// connection, which may reach the real systemd and fail with "not_found".
	o := n.runJob("service.start", `{"unit":"b-no-such-unit"}`)
	if o.Error == nil || o.Error.Kind != "no_systemd" && o.Error.Kind != "not_found" || !o.Error.Permanent {
		t.Errorf("got %+v", o.Error)
	}
}
