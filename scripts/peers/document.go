package main

import (
	"bufio"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
)

// These markers delimit the generated section of the document.
const (
	sectionBegin = "<!-- bench:peers -->"
	sectionEnd   = "<!-- end:peers -->"
)

// replaceSection replaces the text between the markers.
func replaceSection(doc, text string) (string, error) {
	head, rest, ok := strings.Cut(doc, sectionBegin)
	_, tail, ok2 := strings.Cut(rest, sectionEnd)
	if !ok || !ok2 {
		return "", fmt.Errorf("missing %s followed by %s; add both markers where the table should go", sectionBegin, sectionEnd)
	}
	return head + sectionBegin + "\n\n" + strings.TrimSpace(text) + "\n\n" + sectionEnd + tail, nil
}

// checkSection returns an error if the document cannot be read or lacks the markers.
func checkSection(file string) error {
	doc, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if _, err := replaceSection(string(doc), ""); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

func writeSection(file, text string) error {
	doc, err := os.ReadFile(file) // reread, in case the file was edited during the benchmark
	if err != nil {
		return err
	}
	changed, err := replaceSection(string(doc), text)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, []byte(changed), 0o644)
}

// machineInfo describes the machine before the benchmarks start.
type machineInfo struct {
	date, cpu, kernel, loadAverage string
	cores                          int
}

func readMachineInfo() machineInfo {
	f := machineInfo{date: time.Now().UTC().Format("2006-01-02 15:04 UTC"), cpu: "an unknown CPU", cores: runtime.NumCPU()}
	f.kernel = firstWord("/proc/sys/kernel/osrelease")
	f.loadAverage = firstWord("/proc/loadavg")
	if cpu, err := os.Open("/proc/cpuinfo"); err == nil {
		defer cpu.Close()
		for s := bufio.NewScanner(cpu); s.Scan(); {
			if k, v, ok := strings.Cut(s.Text(), ":"); ok && strings.TrimSpace(k) == "model name" {
				f.cpu = strings.TrimSpace(v)
				break
			}
		}
	}
	return f
}

func firstWord(file string) string {
	b, err := os.ReadFile(file)
	if words := strings.Fields(string(b)); err == nil && len(words) > 0 {
		return words[0]
	}
	return "unknown"
}

// summary returns the paragraph that describes when, where and how the results were measured.
func (f machineInfo) summary(runs int, duration time.Duration) string {
	times := fmt.Sprintf("medians of %d interleaved runs", runs)
	if runs == 1 {
		times = "from a single run"
	}
	return fmt.Sprintf("Measured %s on %s (%d cores, Linux %s, initial load average %s). "+
		"The results are %s, with %s per measurement.\n",
		f.date, f.cpu, f.cores, f.kernel, f.loadAverage, times, duration)
}
