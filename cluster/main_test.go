package cluster

import (
	"os"
	"testing"

	"github.com/orrery-io/orrery/internal/testenv"
)

func TestMain(m *testing.M) {
	testenv.KeepTempDirsInMemory()
	os.Exit(testenv.RunMainWithParallelism(m, 4))
}
