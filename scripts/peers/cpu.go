package main

import (
	"fmt"
	"time"

	"github.com/prometheus/procfs"
)

// clockTick is the unit of the times in /proc. It is the same on every Linux architecture that Go
// supports, regardless of the kernel's tick rate.
const clockTick = time.Second / 100

// cpuTime returns the total CPU time of the given processes and their descendants. Descendants
// matter because PostgreSQL does its work in child processes.
func cpuTime(proc string, pids []int) (time.Duration, error) {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return 0, err
	}
	all, err := fs.AllProcs()
	if err != nil {
		return 0, err
	}
	ticks, children := map[int]int{}, map[int][]int{}
	for _, p := range all {
		// If a process has just exited, its time now counts toward its parent's CUTime and CSTime.
		if s, err := p.Stat(); err == nil {
			ticks[s.PID] = int(s.UTime+s.STime) + s.CUTime + s.CSTime
			children[s.PPID] = append(children[s.PPID], s.PID)
		}
	}
	var sum time.Duration
	for len(pids) > 0 {
		n, ok := ticks[pids[0]]
		if !ok {
			return 0, fmt.Errorf("process %d has exited", pids[0])
		}
		sum += time.Duration(n) * clockTick
		pids = append(pids[1:], children[pids[0]]...)
	}
	return sum, nil
}
