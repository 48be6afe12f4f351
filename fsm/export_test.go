package fsm

import (
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// The tests in this directory are in package fsm_test, because their harness imports fsm. This file
// exports what only they need.

const (
	BusyRowsPerSecond  = busyRowsPerSecond
	MaxCooldown        = maxCooldown
	MaxRestorableID    = maxRestorableID
	MinCounterBaseJump = minCounterBaseJump
	MinDigestsKept     = minDigestsKept
)

func (c Config) WithMigrations(list []schema.Migration) Config {
	c.migrations = list
	return c
}

func (c Config) WithMaxRequestLogBytes(n int64) Config {
	c.maxRequestLogBytes = n
	return c
}

func (c Config) WithoutSegments() Config {
	c.noSegments = true
	return c
}

func (m *Machine) AddDigest(d Digest)                   { m.digests.add(d, nil) }
func (m *Machine) FlushNow() error                      { return m.flushNow(flushOptions{}) }
func (m *Machine) Generation() database.Generation      { return m.dbGeneration }
func (m *Machine) KeyReads() int64                      { return m.keyReads() }
func (m *Machine) SetCooldownEnd(t time.Time)           { m.flusher.cooldownEnd.Store(&t) }
func (m *Machine) SetOnDamage(f func(error))            { m.cfg.OnDamage = f }
func (m *Machine) StartVerification(index uint64) error { return m.startVerification(index) }
func (m *Machine) UsedDatabaseBytes() float64           { return m.usedDatabaseBytes() }

type MetaRow = metaRow

func (m *metaRow) ExtendDigest(e *Entry, results []command.Result, events []model.Event) {
	m.extendDigest(e, results, events)
}
