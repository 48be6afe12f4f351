package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// bench measures systems in turn, so that whatever else the machine does meets all of
// them alike.
type bench struct {
	duration time.Duration
	runs     int
	dir      string
	programs programs
	// revision is what Orrery's version is called; empty asks the program.
	revision string
	loads    []measurement
	results  results
}

// measurement is one way to load a system.
type measurement struct {
	name    string
	measure func(context.Context, *load) (figures, error)
}

// loads are what each system is measured with, in the order of the table.
var loads = []measurement{
	{"single", func(ctx context.Context, l *load) (figures, error) {
		perSecond, err := l.submit(ctx, callers, 1)
		return figures{single: perSecond}, err
	}},
	{"batches", func(ctx context.Context, l *load) (figures, error) {
		perSecond, err := l.submit(ctx, batchCallers, batchSize)
		return figures{batched: perSecond}, err
	}},
	{"1000-slots", func(ctx context.Context, l *load) (figures, error) {
		perSecond, cpu, err := l.process(ctx, 1000)
		return figures{manySlots: perSecond, serverCPU: float64(cpu) / float64(time.Microsecond)}, err
	}},
	{"100-slots", func(ctx context.Context, l *load) (figures, error) {
		perSecond, _, err := l.process(ctx, 100)
		return figures{fewSlots: perSecond}, err
	}},
	{"calls", func(ctx context.Context, l *load) (figures, error) {
		perSecond, cpu, err := l.call(ctx, calledAgents)
		return figures{answered: perSecond, callCPU: float64(cpu) / float64(time.Microsecond)}, err
	}},
}

// missing returns the packages without which some of the systems would be left out.
func (b *bench) missing(ctx context.Context, all []system) []string {
	var out []string
	for _, s := range all {
		_, err := s.version(ctx, b)
		if m, ok := errors.AsType[*missingError](err); ok && packages[m.program] != "" && !slices.Contains(out, packages[m.program]) {
			out = append(out, packages[m.program])
		}
	}
	return out
}

// run measures all systems, then all again. One that fails has its reason in the results
// and stops no other; the error is why ctx ended.
func (b *bench) run(ctx context.Context, all []system) error {
	for _, s := range all {
		r := &result{}
		b.results[s.name] = r
		var err error
		if r.version, err = s.version(ctx, b); err != nil {
			r.failed = err
			say("%s is left out: %v", s.title, err)
		}
	}
	for run := range b.runs {
		for _, s := range all {
			r := b.results[s.name]
			if r.version == "" {
				continue
			}
			for _, l := range b.loads {
				f, err := b.measure(ctx, s, l.measure)
				switch {
				case ctx.Err() != nil:
					return context.Cause(ctx)
				case errors.Is(err, errNotOffered):
				case err != nil:
					r.failed = fmt.Errorf("%s: %w", l.name, err)
					say("run %d of %d: %s, %s: %v", run+1, b.runs, s.title, l.name, err)
				default:
					r.add(f)
					say("run %d of %d: %s, %s: %s", run+1, b.runs, s.title, l.name, f)
				}
			}
		}
	}
	return nil
}

// measure starts a system anew, and ends it when it has been measured.
func (b *bench) measure(ctx context.Context, s system, with func(context.Context, *load) (figures, error)) (f figures, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*b.duration+2*readyWithin, errors.New("it took far too long"))
	defer cancel()
	servers, err := newServers(b.dir, b.programs)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil && !errors.Is(err, errNotOffered) && context.Cause(ctx) == nil {
			fmt.Fprint(os.Stderr, servers.said())
		}
		err = errors.Join(err, servers.close())
	}()
	q, err := s.start(ctx, servers)
	if err != nil {
		return nil, err
	}
	defer q.Close()
	return with(ctx, &load{queue: q, duration: b.duration, cpu: servers.cpu})
}

// say tells those who wait how far it is.
func say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s  %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}
