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
func cpuTime(procDir string, pids []int) (time.Duration, error) {
	tree, err := processTree(procDir, pids)
	var sum time.Duration
	for _, p := range tree {
		ticks := int(p.stat.UTime+p.stat.STime) + p.stat.CUTime + p.stat.CSTime
		sum += time.Duration(ticks) * clockTick
	}
	return sum, err
}

// proportionalMemory returns the total proportional set size (PSS) of the given processes and their
// descendants, in bytes. Unlike RSS, it counts the pages that a forked pool shares only once.
func proportionalMemory(procDir string, pids []int) (uint64, error) {
	tree, err := processTree(procDir, pids)
	if err != nil {
		return 0, err
	}

	var sum uint64
	for _, p := range tree {
		if p.stat.State == "Z" { // a zombie has no memory map to read
			continue
		}
		memory, err := p.ProcSMapsRollup()
		if err != nil {
			return 0, err
		}
		sum += memory.Pss
	}
	return sum, nil
}

type processInfo struct {
	procfs.Proc
	stat procfs.ProcStat
}

// processTree returns the given processes and their descendants.
func processTree(procDir string, pids []int) (tree []processInfo, err error) {
	fs, err := procfs.NewFS(procDir)
	if err != nil {
		return nil, err
	}
	processes, err := fs.AllProcs()
	if err != nil {
		return nil, err
	}

	byPID := map[int]processInfo{}
	children := map[int][]int{}
	for _, p := range processes {
		// If a process has just exited, its time now counts toward its parent's CUTime and CSTime.
		if stat, err := p.Stat(); err == nil {
			byPID[stat.PID] = processInfo{p, stat}
			children[stat.PPID] = append(children[stat.PPID], stat.PID)
		}
	}

	for len(pids) > 0 {
		p, ok := byPID[pids[0]]
		if !ok {
			return nil, fmt.Errorf("process %d has exited", pids[0])
		}
		tree = append(tree, p)
		pids = append(pids[1:], children[pids[0]]...)
	}
	return tree, nil
}
