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

// clockTick is the unit of the times in /proc. It is the same on every Linux architecture that Go
// supports, regardless of the kernel's tick rate.
const clockTick = time.Second / 100

// procStat holds the fields of /proc/PID/stat that the benchmark uses.
type procStat struct {
	ppid int
	// cpuTime is the CPU time of the process. It includes the time of child processes that have
	// exited and been reaped.
	cpuTime time.Duration
}

// parseProcStat parses the contents of /proc/PID/stat. The second field is the program name in
// parentheses, and the name can itself contain spaces and parentheses. Parsing therefore starts
// after the last closing parenthesis.
func parseProcStat(line string) (procStat, error) {
	i := strings.LastIndexByte(line, ')')
	words := strings.Fields(line[i+1:])
	// proc(5) numbers the fields from 1, and words[0] is field 3 (state). Field 4 is ppid. Fields
	// 14 to 17 are the CPU times: utime, stime, cutime and cstime.
	const third = 3
	if i < 0 || len(words) <= 17-third {
		return procStat{}, fmt.Errorf("invalid /proc/PID/stat line %q", line)
	}
	parent, err := strconv.Atoi(words[4-third])
	if err != nil {
		return procStat{}, fmt.Errorf("parse the parent PID in %q: %w", line, err)
	}
	s := procStat{ppid: parent}
	for _, w := range words[14-third : 18-third] {
		n, err := strconv.ParseInt(w, 10, 64)
		if err != nil {
			return procStat{}, fmt.Errorf("parse the CPU times in %q: %w", line, err)
		}
		s.cpuTime += time.Duration(n) * clockTick
	}
	return s, nil
}

// cpuTime returns the total CPU time of the given processes and their descendants. Descendants
// matter because PostgreSQL does its work in child processes.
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
			continue // the process has just exited, and its CPU time now counts toward its parent
		}
		if all[pid], err = parseProcStat(string(line)); err != nil {
			return 0, err
		}
	}
	for _, pid := range pids {
		if _, ok := all[pid]; !ok {
			return 0, fmt.Errorf("process %d has exited", pid)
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

// isSelfOrDescendant reports whether pid is one of the given processes or a descendant of one of
// them.
func isSelfOrDescendant(all map[int]procStat, pid int, from []int) bool {
	for range len(all) + 1 { // limit the iterations: processes can change while /proc is read, so parent links may form a cycle
		if slices.Contains(from, pid) {
			return true
		}
		pid = all[pid].ppid
	}
	return false
}
