package s3test

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	minio "github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// Bucket is the name of the server's bucket, which starts empty.
const Bucket = "backups"

// Start runs a server until the test ends, and sets the AWS_* environment variables for it, so the
// test cannot be parallel. To simulate an outage, send the process SIGSTOP and later SIGCONT.
func Start(t *testing.T) *processtest.Process {
	t.Helper()
	testenv.RequireLong(t, "it runs SeaweedFS")

	install := exec.CommandContext(t.Context(), "sh", "-c", `"$(dirname "$(go env GOMOD)")/scripts/tool.sh" weed`)
	install.Stderr = os.Stderr
	program, err := install.Output()
	testenv.NoError(t, err)

	ports, err := processtest.FreePorts(8)
	testenv.NoError(t, err)
	addr := "127.0.0.1:" + ports[0]
	SetEnv(t, "http://"+addr)

	cmd := exec.CommandContext(t.Context(), strings.TrimSpace(string(program)),
		"-logtostderr", "server", "-dir=.", "-ip=127.0.0.1",
		"-master.peers=none", "-master.telemetry=false", "-volume.max=100", "-filer.localSocket=filer.sock",
		"-s3", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock")
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		cmd.Args = append(cmd.Args, "-"+service+".port="+ports[2*i], "-"+service+".port.grpc="+ports[2*i+1])
	}

	var log testenv.LogBuffer
	cmd.Dir = t.TempDir()
	cmd.Stderr = &log
	server, err := processtest.Start(cmd, nil)
	testenv.NoError(t, err)
	t.Cleanup(server.Kill)

	for deadline := time.Now().Add(time.Minute); ; {
		err = createBucket(t.Context(), addr)
		if err == nil {
			return server
		}
		if server.WaitExit(200*time.Millisecond) || time.Now().After(deadline) {
			t.Fatalf("start SeaweedFS: %v\n%s", err, log.String())
		}
	}
}

// SetEnv points S3 clients to endpoint, with test credentials instead of the machine's.
func SetEnv(t *testing.T, endpoint string) {
	t.Helper()
	settings := map[string]string{
		"ENDPOINT_URL":          endpoint,
		"ENDPOINT_URL_S3":       "",
		"REGION":                "us-east-1",
		"EC2_METADATA_DISABLED": "true",
		"ACCESS_KEY_ID":         "test-key-id",
		"SECRET_ACCESS_KEY":     "test-key-secret",
		"SESSION_TOKEN":         "",
	}
	for name, value := range settings {
		t.Setenv("AWS_"+name, value)
	}
}

func createBucket(ctx context.Context, addr string) error {
	client, err := minio.New(addr, &minio.Options{Creds: credentials.NewEnvAWS(), MaxRetries: 1})
	if err != nil {
		return err
	}
	return client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{})
}
