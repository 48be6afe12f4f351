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
		n, _ := storageBytesWritten()
		return n
	})
}

func storageBytesWritten() (n float64, err error) {
	b, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(b), "\nwrite_bytes:")
	_, err = fmt.Sscan(value, &n)
	return n, err
}
