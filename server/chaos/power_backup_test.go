//go:build linux

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/orrery-io/orrery/fsm/backupfile"
)

func (r *powerRun) backupFile() string { return filepath.Join(r.backupDisk.mountDir, "manual.db.zst") }
func (r *powerRun) archiveDir() string { return filepath.Join(r.backupDisk.mountDir, "continuous") }

func (r *powerRun) configureCLI(ctx context.Context) (err error) {
	r.cliEnv, err = r.agentCredentials(ctx, r.client)
	r.cliEnv = append(r.cliEnv, "ORRERY_TOKEN="+rootToken, "ORRERY_ADDR="+strings.Join(r.shuffledAddrs(r.rand), ","))
	return err
}

func (r *powerRun) backUp(context.Context) error {
	start := time.Now()
	err := r.orrery("backup", r.backupFile())
	r.backupTook = time.Since(start)
	return err
}

// cutDuringBackup interrupts the replacement of a backup. Either version must remain intact.
func (r *powerRun) cutDuringBackup(ctx context.Context) error {
	p, err := r.startCLI("backup", r.backupFile())
	if err != nil {
		return err
	}
	r.sleepUpTo(r.backupTook)
	if p.alive() {
		r.interrupted["backups"]++
	}
	p.pause() // killing it now would let the node clean up before the cut
	err = r.cutPower(r.tear, r.nodes...)
	p.kill()
	if err := errors.Join(err, r.backupDisk.loseUnsyncedWrites(r.tear)); err != nil {
		return err
	}
	return r.verifyBackup(ctx)
}

func (r *powerRun) cutAfterBackup(ctx context.Context) error {
	if err := r.backUp(ctx); err != nil {
		return err
	}
	want, err := os.ReadFile(r.backupFile())
	if err != nil {
		return err
	}
	if err := r.cutAll(ctx); err != nil {
		return err
	}
	if got, _ := os.ReadFile(r.backupFile()); !bytes.Equal(got, want) {
		return fmt.Errorf("the acknowledged backup changed: it had %d bytes and now has %d", len(want), len(got))
	}
	return r.verifyBackup(ctx)
}

func (r *powerRun) rebuildFromArchive(context.Context) error {
	return r.orrery("cluster", "recover", "--data", filepath.Join(r.workDir, "rebuilt"), "--from-backup", r.archiveDir(), "--yes")
}

func (r *powerRun) verifyBackup(ctx context.Context) error {
	file := r.backupFile()
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	scratch := filepath.Join(r.workDir, "decompressed")
	if err := os.WriteFile(scratch, data, 0o600); err != nil {
		return err
	}
	if err := backupfile.Decompress(ctx, scratch, func(int64) error { return nil }); err != nil {
		return fmt.Errorf("decompress %s: %w", file, err)
	}
	if _, err := backupfile.Verify(ctx, scratch); err != nil {
		return fmt.Errorf("verify %s: %w", file, err)
	}
	return nil
}
