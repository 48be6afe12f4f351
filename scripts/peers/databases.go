package main

import (
	"context"
	"errors"
	"net"
	"os"
	"os/user"
	"strconv"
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
	err = env.start(command{program: "redis-server", args: []string{
		"--bind", "127.0.0.1", "--port", ports[0], "--appendonly", "yes", "--appendfsync", appendfsync, "--save", "",
	}})
	if err != nil {
		return "", err
	}
	addr := "127.0.0.1:" + ports[0]
	return addr, retryUntilReady(ctx, func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// startPostgres starts PostgreSQL, which syncs every commit, and returns its URL.
func startPostgres(ctx context.Context, env *environment) (string, error) {
	owner, err := postgresUser()
	if err != nil {
		return "", err
	}
	data, err := env.makeDataDir("postgres", owner)
	if err != nil {
		return "", err
	}
	err = env.runCommand(ctx, command{program: "initdb", user: owner, args: []string{
		"--pgdata", data, "--username", "bench", "--auth", "trust", "--encoding", "UTF8", "--no-locale", "--no-sync",
	}})
	if err != nil {
		return "", err
	}
	ports, err := processtest.FreePorts(1)
	if err != nil {
		return "", err
	}
	err = env.start(command{
		program: "postgres", user: owner,
		args:       []string{"-D", data, "-h", "127.0.0.1", "-p", ports[0], "-c", "unix_socket_directories=", "-c", "shared_buffers=1GB"},
		stopSignal: syscall.SIGQUIT, // SIGKILL would leave PostgreSQL's shared memory behind
	})
	if err != nil {
		return "", err
	}
	url := "postgres://bench@127.0.0.1:" + ports[0] + "/postgres?sslmode=disable"
	return url, retryUntilReady(ctx, func(ctx context.Context) error {
		c, err := pgx.Connect(ctx, url)
		if err != nil {
			return err
		}
		return c.Close(ctx)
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

// postgresUser returns the user to run PostgreSQL as. PostgreSQL refuses to run as root, so a
// different user is needed if this process runs as root. Otherwise the result is nil, which means
// the current user.
func postgresUser() (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err := strconv.ParseUint(u.Uid, 10, 32)
		gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
		return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(err, err2)
	}
	return nil, errors.New("PostgreSQL cannot run as root, and the users postgres and nobody do not exist; run this as another user")
}
