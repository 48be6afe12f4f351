//go:build unix

// Command docexamples runs the examples in the documentation against real nodes. Start it with
// scripts/docs.sh. CONTRIBUTING.md describes the conventions that pages follow.
//
// Main files:
//
//   - parse.go: extracts files and commands from a page
//   - match.go: compares output with the expected text
//   - sandbox.go: the directory, ports, environment and SDKs of one page
//   - shell.go: the Bash process of one page
//   - run.go: runs the steps of a page and reports failures
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// config is shared by all pages.
type config struct {
	// repo and binary are absolute paths.
	repo, binary string
	// timeout is the time limit for one command. retryTimeout is the time limit for all repetitions
	// of a command in a retry block.
	timeout, retryTimeout time.Duration
	verbose               bool
}

func main() {
	cfg := config{binary: os.Getenv("ORRERY_BINARY")}
	flag.BoolVar(&cfg.verbose, "v", false, "print each command and its output")
	flag.DurationVar(&cfg.timeout, "timeout", 90*time.Second, "time limit for one command")
	flag.DurationVar(&cfg.retryTimeout, "retry-timeout", 30*time.Second, "how long to repeat a command in a retry block")
	parallel := flag.Int("parallel", 6, "number of pages to run concurrently")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	err := runPages(ctx, cfg, flag.Args(), max(1, *parallel))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runPages(ctx context.Context, cfg config, names []string, parallel int) (err error) {
	if !filepath.IsAbs(cfg.binary) {
		return errors.New("ORRERY_BINARY must be the absolute path of the program; use scripts/docs.sh")
	}
	cfg.repo, err = os.Getwd()
	if err != nil {
		return err
	}
	files, err := findPages(names)
	if err != nil {
		return err
	}

	var (
		wg     sync.WaitGroup
		mu     sync.Mutex // guards failed and standard output
		failed []string
		slots  = make(chan struct{}, parallel)
	)
	for _, file := range files {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()

			var transcript strings.Builder
			start := time.Now()
			commands, err := runPage(ctx, cfg, file, &transcript)

			mu.Lock()
			defer mu.Unlock()
			fmt.Print(transcript.String())
			if err != nil {
				failed = append(failed, file)
				fmt.Printf("FAIL %s: %v\n\n", file, err)
			} else if commands > 0 || len(files) == 1 {
				fmt.Printf("ok   %s: %d commands (%.1fs)\n", file, commands, time.Since(start).Seconds())
			}
		})
	}

	wg.Wait()
	if len(failed) > 0 {
		return fmt.Errorf("examples failed in %s", strings.Join(failed, ", "))
	}
	return nil
}

// findPages returns the pages in the named files and directories. Each name is relative to the
// repository root or to the docs directory.
func findPages(names []string) (files []string, err error) {
	if len(names) == 0 {
		names = []string{"README.md", "docs"}
	}
	for _, name := range names {
		if _, err := os.Stat(name); err != nil {
			name = filepath.Join("docs", name)
		}
		err := filepath.WalkDir(name, func(file string, _ fs.DirEntry, err error) error {
			if filepath.Ext(file) == ".md" {
				files = append(files, file)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
