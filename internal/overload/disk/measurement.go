package disk

// measurement is the state of the disk at one point in time. Sizes are in bytes.
type measurement struct {
	free, total int64 // of the file system
	temporary   int64 // the size of Config.ScratchDir
	reserve     int64 // zero if the budget is disabled
	db          DatabaseUsage

	// These are set by classify.
	level      SpaceLevel
	runningLow bool
}

// available returns the free space plus the space that can be reused, minus pending writes.
func (m *measurement) available() int64 {
	return m.free + m.db.FreePageBytes + m.temporary - 2*m.db.UnflushedBytes
}

// needed returns the reserve plus the space for a backup, or for a transaction that rewrites every row.
func (m *measurement) needed() int64 { return m.reserve + m.db.UsedBytes + m.db.UnflushedBytes }

// untilLow and untilFull return the distance to a level, whose threshold is raised by margin. Each level
// also has a threshold for the free space alone, because the logs cannot use the database's free pages.
func (m *measurement) untilLow(margin int64) int64 {
	return min(m.available()-m.needed()-margin, m.free-m.reserve/2)
}

func (m *measurement) untilFull(margin int64) int64 {
	return min(m.available()-m.reserve/2-margin, m.free-m.reserve/4)
}

// classify sets the level and the early warning. Leaving either takes some extra space, so that they do
// not switch back and forth near a threshold.
func (m *measurement) classify(previous *measurement) {
	margin := m.reserve / 8
	switch {
	case m.reserve == 0: // the budget is disabled
	case m.untilFull(0) < 0, previous.level == Full && m.untilFull(margin) < 0:
		m.level = Full
	case m.untilLow(0) < 0, previous.level != OK && m.untilLow(margin) < 0:
		m.level = Low
	}

	warningMargin := max(m.needed(), min(m.total/10, maxWarningMargin))
	if previous.runningLow {
		warningMargin += warningMargin / 8
	}
	m.runningLow = m.level != OK || m.available() < m.needed()+warningMargin
}

// allowance lets writes go slightly past the thresholds of the levels. Otherwise, small writes would be
// rejected just short of a threshold, and the budget would never report that level.
func (m *measurement) allowance() WriteAllowance {
	if m.reserve == 0 {
		return UnlimitedWriteAllowance
	}
	const copies = 3 // in the Raft log, the write-ahead log and the database
	return WriteAllowance{
		NewWorkBytes:  (max(m.untilLow(0), 0) + m.reserve/4) / copies,
		AnyWriteBytes: (max(m.untilFull(0), 0) + m.reserve/8) / copies,
	}
}
