package server

import (
	"fmt"
	"os"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// registerStorageWrites adds a counter that the standard process collector lacks. It does nothing on
// a system without /proc/self/io.
func registerStorageWrites(r prometheus.Registerer) {
	if _, err := storageBytesWritten(); err != nil {
		return
	}
	metric.CounterFunc(r, "process_storage_written_bytes_total", "Bytes that the process has written to storage.", func() float64 {
		written, _ := storageBytesWritten()
		return written
	})
}

func storageBytesWritten() (written float64, err error) {
	stats, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(stats), "\nwrite_bytes:")
	_, err = fmt.Sscan(value, &written)
	return written, err
}
