package seam

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/server/internal/localbackup"
	"github.com/orrery-io/orrery/server/internal/secrets"
)

// Components holds the parts of a node that a test may use directly, for what the API cannot show.
type Components struct {
	Machine       *fsm.Machine
	RaftNode      *cluster.Node
	API           *httpapi.API
	Metrics       *prometheus.Registry
	Backups       *localbackup.Service
	Secrets       *secrets.Secrets
	Logger        *slog.Logger
	AdvertisedURL string
}
