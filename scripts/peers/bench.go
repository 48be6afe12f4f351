package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// bench holds the configuration and results of a comparison. Each round measures every system in
// turn, so that background activity on the machine affects all systems equally.
type bench struct {
	duration time.Duration
	runs     int
	dir      string
	programs programFinder
	// revision is the version to report for Orrery. If it is empty, the binary's version is used.
	revision  string
	workloads []workload
	results   results
}

// workload is a benchmark that fills one or more columns of the table.
type workload struct {
	name    string
	measure func(context.Context, *loadGenerator) (columnValues, error)
}

// workloads lists the benchmarks that run against each system, in table order.
var workloads = []workload{
	{"single", func(ctx context.Context, l *loadGenerator) (columnValues, error) {
		perSecond, err := l.measureSubmit(ctx, callers, 1)
		return columnValues{colSingleSubmits: perSecond}, err
	}},
	{"batches", func(ctx context.Context, l *loadGenerator) (columnValues, error) {
		perSecond, err := l.measureSubmit(ctx, batchCallers, batchSize)
		return columnValues{colBatchSubmits: perSecond}, err
	}},
	{"1000-slots", func(ctx context.Context, l *loadGenerator) (columnValues, error) {
		perSecond, cpu, err := l.measureProcessing(ctx, 1000)
		return columnValues{col1000Slots: perSecond, colCPUPerJob: float64(cpu) / float64(time.Microsecond)}, err
	}},
	{"100-slots", func(ctx context.Context, l *loadGenerator) (columnValues, error) {
		perSecond, _, err := l.measureProcessing(ctx, 100)
		return columnValues{col100Slots: perSecond}, err
	}},
	{"calls", func(ctx context.Context, l *loadGenerator) (columnValues, error) {
		perSecond, cpu, err := l.measureCalls(ctx, rpcAgentCount)
		return columnValues{colCalls: perSecond, colCPUPerCall: float64(cpu) / float64(time.Microsecond)}, err
	}},
}

// missingPackages returns the Debian packages that the systems need but that are not installed.
func (b *bench) missingPackages(ctx context.Context, all []system) []string {
	var out []string
	for _, s := range all {
		_, err := s.version(ctx, b)
		if m, ok := errors.AsType[*missingProgramError](err); ok && debianPackages[m.program] != "" && !slices.Contains(out, debianPackages[m.program]) {
			out = append(out, debianPackages[m.program])
		}
	}
	return out
}

// run measures every system b.runs times. If a system fails, the error is stored in its result and
// the other systems are still measured. The method returns an error only if ctx is done.
func (b *bench) run(ctx context.Context, all []system) error {
	for _, s := range all {
		r := &result{}
		b.results[s.name] = r
		var err error
		if r.version, err = s.version(ctx, b); err != nil {
			r.err = err
			logProgress("skipping %s: %v", s.title, err)
		}
	}
	for run := range b.runs {
		for _, s := range all {
			r := b.results[s.name]
			if r.version == "" {
				continue
			}
			for _, l := range b.workloads {
				f, err := b.measure(ctx, s, l.measure)
				switch {
				case ctx.Err() != nil:
					return context.Cause(ctx)
				case errors.Is(err, errUnsupported):
				case err != nil:
					r.err = fmt.Errorf("%s: %w", l.name, err)
					logProgress("run %d of %d: %s, %s: %v", run+1, b.runs, s.title, l.name, err)
				default:
					r.add(f)
					logProgress("run %d of %d: %s, %s: %s", run+1, b.runs, s.title, l.name, f)
				}
			}
		}
	}
	return nil
}

// measure starts a system with empty storage, measures it and stops it.
func (b *bench) measure(ctx context.Context, s system, measureFn func(context.Context, *loadGenerator) (columnValues, error)) (f columnValues, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*b.duration+2*readyTimeout, errors.New("the measurement timed out"))
	defer cancel()
	servers, err := newServerGroup(b.dir, b.programs)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil && !errors.Is(err, errUnsupported) && context.Cause(ctx) == nil {
			fmt.Fprint(os.Stderr, servers.logTails())
		}
		err = errors.Join(err, servers.close())
	}()
	q, err := s.start(ctx, servers)
	if err != nil {
		return nil, err
	}
	defer q.Close()
	return measureFn(ctx, &loadGenerator{queue: q, duration: b.duration, cpu: servers.cpu})
}

// logProgress prints a timestamped progress line to stderr.
func logProgress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s  %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}
