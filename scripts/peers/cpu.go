package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of times in /proc. It is the same on all machines that Linux and Go
// both run on, whatever the kernel's own clock is.
const clockTick = time.Second / 100

// procStat is what /proc/PID/stat says of a process, as far as it matters here.
type procStat struct {
	ppid int
	// cpuTime is the time of the process itself and of those children that have ended and
	// been waited for.
	cpuTime time.Duration
}

// parseProcStat reads a line of /proc/PID/stat. The name of the program stands in parentheses
// and may hold anything, also blanks and parentheses.
func parseProcStat(line string) (procStat, error) {
	i := strings.LastIndexByte(line, ')')
	words := strings.Fields(line[i+1:])
	// By proc(5): state is the third field, ppid the 4th, utime to cstime are the 14th to 17th.
	const third = 3
	if i < 0 || len(words) <= 17-third {
		return procStat{}, fmt.Errorf("%q is no line of /proc/PID/stat", line)
	}
	parent, err := strconv.Atoi(words[4-third])
	if err != nil {
		return procStat{}, fmt.Errorf("parent in %q: %w", line, err)
	}
	s := procStat{ppid: parent}
	for _, w := range words[14-third : 18-third] {
		n, err := strconv.ParseInt(w, 10, 64)
		if err != nil {
			return procStat{}, fmt.Errorf("times in %q: %w", line, err)
		}
		s.cpuTime += time.Duration(n) * clockTick
	}
	return s, nil
}

// cpuTime returns what processes have used so far, together with all that they started
// and those started in turn. PostgreSQL works in such children.
func cpuTime(proc string, pids []int) (time.Duration, error) {
	entries, err := os.ReadDir(proc)
	if err != nil {
		return 0, err
	}
	all := make(map[int]procStat)
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		line, err := os.ReadFile(filepath.Join(proc, e.Name(), "stat"))
		if err != nil {
			continue // it has just ended, and counts with its parent
		}
		if all[pid], err = parseProcStat(string(line)); err != nil {
			return 0, err
		}
	}
	for _, pid := range pids {
		if _, ok := all[pid]; !ok {
			return 0, fmt.Errorf("process %d has ended", pid)
		}
	}
	var sum time.Duration
	for pid, s := range all {
		if isSelfOrDescendant(all, pid, pids) {
			sum += s.cpuTime
		}
	}
	return sum, nil
}

// isSelfOrDescendant reports whether a process is one of some others, or was started by them.
func isSelfOrDescendant(all map[int]procStat, pid int, from []int) bool {
	for range len(all) + 1 { // no chain is longer, whatever was read while processes came and went
		if slices.Contains(from, pid) {
			return true
		}
		pid = all[pid].ppid
	}
	return false
}
