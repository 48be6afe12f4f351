package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/orrery-io/orrery/internal/testing/processtest"
)

// redisDurability describes each value of the appendfsync setting.
var redisDurability = map[string]string{"always": synced, "everysec": "No fsync (every second)"}

// startRedis starts Redis with an append-only file and returns its address.
func startRedis(ctx context.Context, env *environment, appendfsync string) (string, error) {
	ports, err := processtest.FreePorts(1)
	if err != nil {
		return "", err
	}

	err = env.start(command{
		program: "redis-server",
		args: []string{
			"--bind", "127.0.0.1", "--port", ports[0], "--appendonly", "yes", "--appendfsync", appendfsync, "--save", "",
		},
	})
	if err != nil {
		return "", err
	}

	addr := "127.0.0.1:" + ports[0]
	return addr, retryUntilReady(ctx, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// startPostgres starts PostgreSQL, which syncs every commit, and returns its URL.
func startPostgres(ctx context.Context, env *environment) (string, error) {
	owner := postgresUser()
	data := filepath.Join(env.dir, "postgres")
	if err := os.Chown(env.dir, int(owner.Uid), int(owner.Gid)); err != nil {
		return "", err
	}

	initdb := exec.CommandContext(ctx, "initdb",
		"--pgdata", data, "--username", "bench", "--auth", "trust", "--encoding", "UTF8", "--no-locale", "--no-sync")
	initdb.Dir = env.dir
	initdb.Stderr = os.Stderr
	initdb.SysProcAttr = &syscall.SysProcAttr{Credential: owner}
	if err := initdb.Run(); err != nil {
		return "", fmt.Errorf("initdb: %w", err)
	}

	ports, err := processtest.FreePorts(1)
	if err != nil {
		return "", err
	}
	err = env.start(command{
		program:    "postgres",
		user:       owner,
		args:       []string{"-D", data, "-h", "127.0.0.1", "-p", ports[0], "-c", "unix_socket_directories=", "-c", "shared_buffers=1GB"},
		stopSignal: syscall.SIGQUIT, // SIGKILL would leave PostgreSQL's shared memory behind
	})
	if err != nil {
		return "", err
	}

	url := "postgres://bench@127.0.0.1:" + ports[0] + "/postgres?sslmode=disable"
	return url, retryUntilReady(ctx, func(ctx context.Context) error {
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			return err
		}
		return conn.Close(ctx)
	})
}

// postgresPoolSize returns the number of connections that the callers share. PostgreSQL runs a
// process for each connection, so a small pool is faster on a few cores, unless commits are slow.
func (env *environment) postgresPoolSize() int {
	if env.cloud {
		return 64
	}
	return 16
}

// postgresUser returns the user to run PostgreSQL as, which refuses to run as root.
func postgresUser() *syscall.Credential {
	const nobody = 65534
	if os.Geteuid() == 0 {
		return &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	return &syscall.Credential{Uid: uint32(os.Geteuid()), Gid: uint32(os.Getegid()), NoSetGroups: true}
}
