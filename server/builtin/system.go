package builtin

import (
	"context"
	"math"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shirou/gopsutil/v4/cpu"
	"github.com/shirou/gopsutil/v4/disk"
	"github.com/shirou/gopsutil/v4/host"
	"github.com/shirou/gopsutil/v4/load"
	"github.com/shirou/gopsutil/v4/mem"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// RegisterSystem adds the handlers system.info, system.metrics and system.ping to the agent. The
// handlers take no payload and return information about the agent's machine.
func RegisterSystem(a *agent.Agent) {
	handle(a, "system.info", handleSystemInfo)
	handle(a, "system.metrics", handleSystemMetrics)
	handle(a, "system.ping", handlePing)
}

// SystemInfo describes a machine. It is the result of system.info. Sizes are in bytes, and values
// that the operating system does not provide are omitted.
type SystemInfo struct {
	Hostname string `json:"hostname"`
	// OS is the value of runtime.GOOS, such as "linux". Platform is the name and version of the
	// distribution.
	OS       string    `json:"os"`
	Platform string    `json:"platform,omitempty"`
	Kernel   string    `json:"kernel,omitempty"`
	Arch     string    `json:"arch"`
	Booted   time.Time `json:"booted,omitzero"`
	CPU      string    `json:"cpu,omitempty"`
	CPUs     int       `json:"cpus"`
	Memory   uint64    `json:"memory,omitempty"`
	Swap     uint64    `json:"swap,omitempty"`
	Disks    []Disk    `json:"disks"`
	// Addresses maps network interface names to their IP addresses, excluding loopback and
	// link-local addresses.
	Addresses map[string][]string `json:"addresses"`
}

// Disk describes a mounted file system. Size and Free are in bytes.
type Disk struct {
	Path   string `json:"path"`
	Device string `json:"device"`
	Type   string `json:"type"`
	Size   uint64 `json:"size"`
	Free   uint64 `json:"free"`
}

func handleSystemInfo(ctx context.Context, _ *agent.RawJob, _ *struct{}) (*SystemInfo, error) {
	i := &SystemInfo{OS: runtime.GOOS, Arch: runtime.GOARCH, CPUs: runtime.NumCPU(), Addresses: interfaceAddresses()}
	i.Hostname, _ = os.Hostname()
	if h, err := host.InfoWithContext(ctx); err == nil {
		i.Platform = strings.TrimSpace(h.Platform + " " + h.PlatformVersion)
		i.Kernel = h.KernelVersion
		i.Booted = time.Unix(int64(h.BootTime), 0).UTC()
	}
	if c, err := cpu.InfoWithContext(ctx); err == nil && len(c) > 0 {
		i.CPU = c[0].ModelName
	}
	if m, err := mem.VirtualMemoryWithContext(ctx); err == nil {
		i.Memory = m.Total
	}
	if m, err := mem.SwapMemoryWithContext(ctx); err == nil {
		i.Swap = m.Total
	}
	i.Disks = listDisks(ctx)
	return i, ctx.Err()
}

// listDisks returns the file systems on physical devices, one per device.
func listDisks(ctx context.Context) []Disk {
	all := []Disk{}
	parts, err := disk.PartitionsWithContext(ctx, false)
	if err != nil {
		return all
	}
	for _, p := range parts {
		if slices.ContainsFunc(all, func(d Disk) bool { return d.Device == p.Device }) {
			continue
		}
		if u, err := disk.UsageWithContext(ctx, p.Mountpoint); err == nil && u.Total > 0 {
			all = append(all, Disk{
				Path:   toValidUTF8(p.Mountpoint),
				Device: toValidUTF8(p.Device),
				Type:   p.Fstype,
				Size:   u.Total,
				Free:   u.Free,
			})
		}
	}
	return all
}

// interfaceAddresses returns the global unicast addresses of each network interface.
func interfaceAddresses() map[string][]string {
	all := make(map[string][]string)
	interfaces, err := net.Interfaces()
	if err != nil {
		return all
	}
	for _, i := range interfaces {
		list, err := i.Addrs()
		if err != nil {
			continue
		}
		for _, a := range list {
			if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
				all[i.Name] = append(all[i.Name], n.IP.String())
			}
		}
	}
	return all
}

// SystemMetrics describes a machine's resource usage. It is the result of system.metrics. Sizes are
// in bytes.
type SystemMetrics struct {
	// CPU is the utilization of all CPUs over a 250 ms sample, from 0 to 1.
	CPU float64 `json:"cpu"`
	// Load holds the load averages over 1, 5 and 15 minutes.
	Load            []float64 `json:"load,omitempty"`
	MemoryUsed      uint64    `json:"memory_used"`
	MemoryAvailable uint64    `json:"memory_available"`
	SwapUsed        uint64    `json:"swap_used"`
	Disks           []Disk    `json:"disks"`
	UptimeSeconds   uint64    `json:"uptime_seconds"`
}

// cpuSampleDuration is the period over which system.metrics measures CPU utilization.
const cpuSampleDuration = 250 * time.Millisecond

func handleSystemMetrics(ctx context.Context, _ *agent.RawJob, _ *struct{}) (*SystemMetrics, error) {
	var busy cpuSampler
	busy.sampleBusyFraction()
	if !ctxutil.Sleep(ctx, cpuSampleDuration) {
		return nil, context.Cause(ctx)
	}
	m := &SystemMetrics{CPU: busy.sampleBusyFraction(), Disks: listDisks(ctx)}
	if l, err := load.AvgWithContext(ctx); err == nil {
		m.Load = []float64{l.Load1, l.Load5, l.Load15}
	}
	v, err := mem.VirtualMemoryWithContext(ctx)
	if err != nil {
		return nil, newHandlerError("system", "cannot read the machine's metrics: %s", err)
	}
	m.MemoryUsed = v.Total - v.Available
	m.MemoryAvailable = v.Available
	if s, err := mem.SwapMemoryWithContext(ctx); err == nil {
		m.SwapUsed = s.Used
	}
	m.UptimeSeconds, _ = host.UptimeWithContext(ctx)
	return m, ctx.Err()
}

type pingResult struct {
	Hostname string    `json:"hostname"`
	Time     time.Time `json:"time"`
}

func handlePing(_ context.Context, _ *agent.RawJob, _ *struct{}) (pingResult, error) {
	name, _ := os.Hostname()
	return pingResult{name, time.Now().UTC()}, nil
}

// cpuSampler measures CPU utilization between consecutive samples.
type cpuSampler struct{ lastTotalSeconds, lastIdleSeconds float64 }

// sampleBusyFraction returns the CPU utilization since the previous call, from 0 to 1.
func (s *cpuSampler) sampleBusyFraction() float64 {
	times, err := cpu.Times(false)
	if err != nil || len(times) == 0 {
		return 0
	}
	t := times[0]
	idle := t.Idle + t.Iowait
	total := t.User + t.System + t.Nice + t.Irq + t.Softirq + t.Steal + idle
	spent, idleDelta := total-s.lastTotalSeconds, idle-s.lastIdleSeconds
	s.lastTotalSeconds = total
	s.lastIdleSeconds = idle
	if spent <= 0 {
		return 0
	}
	return roundToHundredths(min(max(1-idleDelta/spent, 0), 1))
}

func roundToHundredths(f float64) float64 { return math.Round(f*100) / 100 }

// Gauges returns a function for [agent.Config.Gauges] that reports the machine's resource usage.
// The gauges "cpu" and "memory" are utilizations from 0 to 1, and "load" is the one-minute load
// average. The function is safe for concurrent use.
func Gauges() func() map[string]float64 {
	var mu sync.Mutex
	var busy cpuSampler
	busy.sampleBusyFraction()
	return func() map[string]float64 {
		mu.Lock()
		defer mu.Unlock()
		g := map[string]float64{"cpu": busy.sampleBusyFraction()}
		if m, err := mem.VirtualMemory(); err == nil && m.Total > 0 {
			g["memory"] = roundToHundredths(float64(m.Total-m.Available) / float64(m.Total))
		}
		if l, err := load.Avg(); err == nil {
			g["load"] = l.Load1
		}
		return g
	}
}
