package fdbudget

import (
	"testing"

	"github.com/orrery-io/orrery/internal/overload/memory"
)

func TestSocketLimitsFitTheOpenFileLimit(t *testing.T) {
	t.Parallel()
	for _, bytes := range []int64{256 * mib, 64 << 30} {
		for _, limit := range []int{256, 1024, 4096, 65536, 1 << 20} {
			const inUse = 10
			l, err := allocateDescriptors(memory.New(bytes), limit, inUse, 1_000_000)
			total := inUse + reservedDescriptors + l.MaxClientConns + l.MaxAnonymousConns + l.MaxClusterHandshakes + l.MaxNotifyRequests*descriptorsPerNotify
			if err != nil || total > limit || min(l.MaxClientConns, l.MaxAnonymousConns, l.MaxClusterHandshakes, l.MaxNotifyRequests) < 4 {
				t.Errorf("limit %d, memory %d: %+v, %v", limit, bytes, l, err)
			}
		}
	}
}

func TestAgentLimitGrowsWithTheConnectionLimit(t *testing.T) {
	t.Parallel()
	for connections, want := range map[int]int{16: 12, 8192: 6144, 16_384: 14_336, 60_000: 57_952} {
		if got := (Limits{MaxClientConns: connections}).MaxAgentConns(); got != want {
			t.Errorf("%d connections allow %d agents, want %d", connections, got, want)
		}
	}
}
