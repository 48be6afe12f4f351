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
	info := &SystemInfo{OS: runtime.GOOS, Arch: runtime.GOARCH, CPUs: runtime.NumCPU(), Addresses: interfaceAddresses()}
	info.Hostname, _ = os.Hostname()
	if hostInfo, err := host.InfoWithContext(ctx); err == nil {
		info.Platform = strings.TrimSpace(hostInfo.Platform + " " + hostInfo.PlatformVersion)
		info.Kernel = hostInfo.KernelVersion
		info.Booted = time.Unix(int64(hostInfo.BootTime), 0).UTC()
	}

	if cpus, err := cpu.InfoWithContext(ctx); err == nil && len(cpus) > 0 {
		info.CPU = cpus[0].ModelName
	}
	if m, err := mem.VirtualMemoryWithContext(ctx); err == nil {
		info.Memory = m.Total
	}
	if m, err := mem.SwapMemoryWithContext(ctx); err == nil {
		info.Swap = m.Total
	}

	info.Disks = listDisks(ctx)
	return info, ctx.Err()
}

// listDisks returns the file systems on physical devices, one per device.
func listDisks(ctx context.Context) []Disk {
	disks := []Disk{}
	partitions, err := disk.PartitionsWithContext(ctx, false)
	if err != nil {
		return disks
	}

	for _, partition := range partitions {
		if slices.ContainsFunc(disks, func(d Disk) bool { return d.Device == partition.Device }) {
			continue
		}
		if usage, err := disk.UsageWithContext(ctx, partition.Mountpoint); err == nil && usage.Total > 0 {
			disks = append(disks, Disk{
				Path:   toValidUTF8(partition.Mountpoint),
				Device: toValidUTF8(partition.Device),
				Type:   partition.Fstype,
				Size:   usage.Total,
				Free:   usage.Free,
			})
		}
	}
	return disks
}

// interfaceAddresses returns the global unicast addresses of each network interface.
func interfaceAddresses() map[string][]string {
	byInterface := make(map[string][]string)
	interfaces, err := net.Interfaces()
	if err != nil {
		return byInterface
	}

	for _, iface := range interfaces {
		addrs, err := iface.Addrs()
		if err != nil {
			continue
		}
		for _, addr := range addrs {
			if network, ok := addr.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
				byInterface[iface.Name] = append(byInterface[iface.Name], network.IP.String())
			}
		}
	}
	return byInterface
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
	var sampler cpuSampler
	sampler.sampleBusyFraction()
	if !ctxutil.Sleep(ctx, cpuSampleDuration) {
		return nil, context.Cause(ctx)
	}

	metrics := &SystemMetrics{CPU: sampler.sampleBusyFraction(), Disks: listDisks(ctx)}
	if average, err := load.AvgWithContext(ctx); err == nil {
		metrics.Load = []float64{average.Load1, average.Load5, average.Load15}
	}

	memory, err := mem.VirtualMemoryWithContext(ctx)
	if err != nil {
		return nil, newHandlerError("system", "cannot read the machine's metrics: %s", err)
	}
	metrics.MemoryUsed = memory.Total - memory.Available
	metrics.MemoryAvailable = memory.Available
	if swap, err := mem.SwapMemoryWithContext(ctx); err == nil {
		metrics.SwapUsed = swap.Used
	}

	metrics.UptimeSeconds, _ = host.UptimeWithContext(ctx)
	return metrics, ctx.Err()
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
	totalDelta := total - s.lastTotalSeconds
	idleDelta := idle - s.lastIdleSeconds
	s.lastTotalSeconds = total
	s.lastIdleSeconds = idle

	if totalDelta <= 0 {
		return 0
	}
	return roundToHundredths(min(max(1-idleDelta/totalDelta, 0), 1))
}

func roundToHundredths(f float64) float64 { return math.Round(f*100) / 100 }

// Gauges returns a function for [agent.Config.Gauges] that reports the machine's resource usage.
// The gauges "cpu" and "memory" are utilizations from 0 to 1, and "load" is the one-minute load
// average. The function is safe for concurrent use.
func Gauges() func() map[string]float64 {
	var mu sync.Mutex
	var sampler cpuSampler
	sampler.sampleBusyFraction()

	return func() map[string]float64 {
		mu.Lock()
		defer mu.Unlock()

		gauges := map[string]float64{"cpu": sampler.sampleBusyFraction()}
		if m, err := mem.VirtualMemory(); err == nil && m.Total > 0 {
			gauges["memory"] = roundToHundredths(float64(m.Total-m.Available) / float64(m.Total))
		}
		if l, err := load.Avg(); err == nil {
			gauges["load"] = l.Load1
		}
		return gauges
	}
}
