package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestRelayStartsOnFullRedis(t *testing.T) {
	ctx, b, c, server := context.Background(), newRedis(t), startCluster(t, 1), redisClient(t)
	b.publish(true, jobMessage("a"))
	first := startRelay(t, os.Args[0], b, c.Addrs()[0])
	c.waitForJobs(t, map[string]int{"a": 1})
	interrupt(t, first)

	b.publish(true, jobMessage("b"))
	check(t, server.ConfigSet(ctx, "maxmemory", "1").Err())
	defer func() { check(t, server.ConfigSet(ctx, "maxmemory", "0").Err()) }()
	if err := server.Set(ctx, uniqueName(), "x", 0).Err(); !redis.HasErrorPrefix(err, "OOM") {
		t.Fatalf("Redis is not full: %v", err)
	}
	startRelay(t, os.Args[0], b, c.Addrs()[0])
	c.waitForJobs(t, map[string]int{"a": 1, "b": 1})
	waitFor(t, "the acknowledgment", b.drained)
}

// A large batch can take longer to transfer than go-redis's default read timeout of five seconds.
func TestRedisReclaimsOverSlowNetwork(t *testing.T) {
	b, c := newRedis(t), redisClient(t)
	b.publish(true, jobMessage("slow"))
	check(t, c.XGroupCreate(t.Context(), b.name, "orrery-relay", "0").Err())
	check(t, c.XReadGroup(t.Context(), &redis.XReadGroupArgs{Streams: []string{b.name, ">"}, Group: "orrery-relay", Consumer: "crashed"}).Err())

	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer proxy.Close()
	go func() {
		conn, err := proxy.Accept()
		if err != nil {
			return
		}
		proxy.Close() // a retry on another connection fails
		defer conn.Close()
		server, err := net.Dial("tcp", c.Options().Addr)
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(server, conn); server.Close() }()
		for buf := make([]byte, 64<<10); err == nil; {
			var n int
			if n, err = server.Read(buf); bytes.Contains(buf[:n], []byte("correlation_id")) {
				time.Sleep(6 * time.Second)
			}
			_, _ = conn.Write(buf[:n])
		}
	}()

	cfg, err := parseConfig("redis", []string{"--url", "redis://:" + c.Options().Password + "@" + proxy.Addr().String(), "--stream", b.name})
	check(t, err)
	cfg.claimTimeout = 0
	connect, err := redisConnector(cfg)
	check(t, err)
	src, err := connect(t.Context())
	check(t, err)
	defer src.Close()
	batch, err := src.Fetch(t.Context())
	check(t, err)
	if len(batch) != 1 {
		t.Fatalf("got %d messages, want 1", len(batch))
	}
}
