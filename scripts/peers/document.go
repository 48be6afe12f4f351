package main

import (
	"bufio"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
)

// The section of a document that is written here. What stands around it stays.
const (
	sectionBegin = "<!-- bench:peers -->"
	sectionEnd   = "<!-- end:peers -->"
)

// replaceSection puts text between the marks.
func replaceSection(doc, text string) (string, error) {
	head, rest, ok := strings.Cut(doc, sectionBegin)
	_, tail, ok2 := strings.Cut(rest, sectionEnd)
	if !ok || !ok2 {
		return "", fmt.Errorf("there is no %s followed by %s; put both where the table shall stand", sectionBegin, sectionEnd)
	}
	return head + sectionBegin + "\n\n" + strings.TrimSpace(text) + "\n\n" + sectionEnd + tail, nil
}

// checkSection reports whether a document can take the table.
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
	doc, err := os.ReadFile(file) // again, as somebody may have written meanwhile
	if err != nil {
		return err
	}
	changed, err := replaceSection(string(doc), text)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, []byte(changed), 0o644)
}

// machineInfo describe the machine before anything is measured.
type machineInfo struct {
	date, cpu, kernel, loadAverage string
	cores                          int
}

func readMachineInfo() machineInfo {
	f := machineInfo{date: time.Now().UTC().Format("2006-01-02 15:04 UTC"), cpu: "unknown processor", cores: runtime.NumCPU()}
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

// summary says when, where and how the table was measured.
func (f machineInfo) summary(runs int, duration time.Duration) string {
	times := fmt.Sprintf("medians of %d runs in turn", runs)
	if runs == 1 {
		times = "one run"
	}
	return fmt.Sprintf("Measured %s on %s, %d cores, Linux %s, load average before %s; %s, %s for each figure.\n",
		f.date, f.cpu, f.cores, f.kernel, f.loadAverage, times, duration)
}
