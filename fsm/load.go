package fsm

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

const (
	sqlReadMeta     = "SELECT applied_index, applied_term, last_time, last_id, last_chunk, cluster_id, feed_trimmed, feed_bytes, conf_index, conf, marker_index, marker_term, marker_conf_index, marker_conf FROM meta"
	sqlReadRequests = "SELECT idx, doc FROM requests ORDER BY idx"
)

// loadState reads what is resident.
func (s *store) loadState(ctx context.Context, to *state) (marker SnapshotMarker, feedBytes int64, err error) {
	marker, feedBytes, err = s.loadMeta(ctx, to)
	if err != nil {
		return marker, 0, fmt.Errorf("load state: %w", explainError(s.path, err))
	}
	if to.index < marker.Index {
		return marker, 0, errDamaged(s.path, fmt.Sprintf("it ends at log index %d, before its own snapshot marker %d", to.index, marker.Index))
	}
	if to.digest, err = s.loadDigest(ctx); err != nil {
		return marker, 0, fmt.Errorf("load digest: %w", explainError(s.path, err))
	}
	to.schema, s.feedTrimmed = s.version, to.feedTrimmed
	for _, k := range to.tables {
		if k.spec().sinceVersion > s.version {
			continue
		}
		if err := k.load(ctx, s); err != nil {
			return marker, 0, fmt.Errorf("load %s: %w", k.spec().name, err)
		}
	}
	to.jobs.lastFlushedID = to.lastID
	if err := s.loadStagedJobs(ctx, to.jobs); err != nil {
		return marker, 0, fmt.Errorf("load young jobs: %w", err)
	}
	to.activeSettings = to.settingsRow().Settings()
	err = s.eachRow(ctx, sqlReadRequests, func(r resultRow) error {
		var index int64
		doc, err := r.scanDoc(&index)
		if err != nil {
			return err
		}
		return to.requests.loadRow(index, doc)
	})
	if err != nil {
		return marker, 0, fmt.Errorf("load request ids: %w", err)
	}
	return marker, feedBytes, nil
}

func (s *store) loadMeta(ctx context.Context, to *state) (marker SnapshotMarker, feedBytes int64, err error) {
	var index, term, id, trimmed, conf, markerIndex, markerTerm, markerConf int64
	err = s.lookupPool.QueryRowContext(ctx, sqlReadMeta).Scan(
		&index, &term, &to.lastTime, &id, &to.lastChunkID, &to.clusterID, &trimmed, &feedBytes, &conf, &to.raftConfig.data,
		&markerIndex, &markerTerm, &markerConf, &marker.Configuration,
	)
	to.index, to.term, to.lastID, to.feedTrimmed, to.raftConfig.index = uint64(index), uint64(term), job.ID(id), uint64(trimmed), uint64(conf) //nolint:gosec // log indexes
	marker.Index, marker.Term, marker.ConfigurationIndex = uint64(markerIndex), uint64(markerTerm), uint64(markerConf)                         //nolint:gosec // log indexes
	if err != nil {
		return marker, feedBytes, err
	}
	if to.raftConfig.data, err = record.VerifyChecksum(to.raftConfig.data); err == nil {
		marker.Configuration, err = record.VerifyChecksum(marker.Configuration)
	}
	return marker, feedBytes, explainError(s.path, err)
}
