package alerts

import (
	"os"
	"testing"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunMain(m)) }
