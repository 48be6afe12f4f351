package builtin

import (
	"os"
	"runtime"
	"testing"
)

func TestSystem(t *testing.T) {
	t.Parallel()
	n := startAgentWithHandlers(t, RegisterSystem)
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	if i := decodeResult[SystemInfo](t, n.runJob("system.info", "")); i.Hostname != host || i.OS != runtime.GOOS || i.CPUs < 1 || i.Memory < 1<<20 || i.Kernel == "" || i.Booted.IsZero() {
		t.Errorf("got %+v", i)
	}
	if m := decodeResult[SystemMetrics](t, n.runJob("system.metrics", "{}")); m.CPU < 0 || m.CPU > 1 || m.MemoryAvailable == 0 || m.MemoryUsed == 0 || m.UptimeSeconds == 0 {
		t.Errorf("got %+v", m)
	}
	if p := decodeResult[pingResult](t, n.runJob("system.ping", "")); p.Hostname != host || p.Time.IsZero() {
		t.Errorf("got %+v", p)
	}
	assertFailure(t, n.runJob("system.info", `{"all":true}`), "bad_payload", "all")
}

func TestGauges(t *testing.T) {
	t.Parallel()
	g := Gauges()
	spin := 0
	for range 100_000_000 { // use enough CPU time to be measurable, because it is counted in units of 10 ms
		spin++
	}
	if got := g(); got["cpu"] <= 0 || got["cpu"] > 1 || got["memory"] <= 0 || got["memory"] >= 1 || got["load"] < 0 {
		t.Errorf("unexpected gauges %v after %d iterations", got, spin)
	}
}
