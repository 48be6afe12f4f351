package fsm

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// The meta table has a single row, which holds the applied log position and the state's counters.
const (
	sqlReadMeta  = "SELECT applied_index, applied_term, last_time, last_id, last_chunk, cluster_id, feed_trimmed, feed_bytes, conf_index, conf, marker_index, marker_term, marker_conf_index, marker_conf FROM meta"
	sqlPutMeta   = "UPDATE meta SET applied_index = ?, applied_term = ?, last_time = ?, last_id = ?, last_chunk = ?, cluster_id = ?, feed_trimmed = ?, feed_bytes = ?, conf_index = ?, conf = ?"
	sqlPutMarker = "UPDATE meta SET marker_index = ?, marker_term = ?, marker_conf_index = ?, marker_conf = ?"
)

// loadState reads the meta row, the resident tables and the request log from the database.
func loadState(ctx context.Context, db *database.DB, cfg *Config) (s *state, marker SnapshotMarker, feedBytes int64, err error) {
	s = new(state)
	s.SchemaVersion = db.SchemaVersion()
	s.MaxSchemaVersion = schema.LastVersionOf(cfg.migrations)

	marker, feedBytes, err = s.loadMeta(ctx, db)
	if err != nil {
		return nil, marker, 0, fmt.Errorf("load state: %w", database.ExplainError(db.Path, err))
	}
	if s.appliedIndex < marker.Index {
		return nil, marker, 0, database.DamagedError(db.Path, fmt.Sprintf("its applied index %d is below its snapshot marker at index %d",
			s.appliedIndex, marker.Index))
	}

	s.digest, s.terms, err = loadDigest(ctx, db)
	if err != nil {
		return nil, marker, 0, fmt.Errorf("load digest: %w", database.ExplainError(db.Path, err))
	}
	if len(s.terms) == 0 {
		s.terms = newTermHistory(s.appliedIndex, s.appliedTerm)
	}

	limits := tables.Config{
		MaxCachedJobs:    cfg.MaxCachedJobs,
		MaxJobCacheBytes: cfg.MaxJobCacheBytes,
		MaxLogCacheBytes: cfg.MaxLogCacheBytes,
		MaxKeyIndexBytes: cfg.MaxKeyIndexBytes,
		NoSegments:       cfg.noSegments,
	}
	s.tables, err = tables.Load(ctx, db, limits)
	if err != nil {
		return nil, marker, 0, err
	}
	s.requestLog, err = requestlog.Load(ctx, db, cfg.maxRequestLogBytes)
	if err != nil {
		return nil, marker, 0, err
	}
	s.applier = s.newApplier()
	return s, marker, feedBytes, nil
}

func (s *state) loadMeta(ctx context.Context, db *database.DB) (marker SnapshotMarker, feedBytes int64, err error) {
	err = db.LookupRow(ctx, sqlReadMeta, nil,
		&s.appliedIndex, &s.appliedTerm, &s.LastEntryTime, &s.LastIssuedID, &s.LastLogChunkID, &s.ClusterID,
		&s.FeedTrimmedIndex, &feedBytes, &s.raftConfig.logIndex, &s.raftConfig.encoded,
		&marker.Index, &marker.Term, &marker.ConfigurationIndex, &marker.Configuration,
	)
	if err != nil {
		return marker, 0, err
	}

	s.raftConfig.encoded, err = record.VerifyChecksum(s.raftConfig.encoded)
	if err != nil {
		return marker, 0, err
	}
	marker.Configuration, err = record.VerifyChecksum(marker.Configuration)
	return marker, feedBytes, err
}

// writeMeta stores a flush's log position, snapshot marker and digest in the same transaction as
// the flushed rows.
func (f *flushBatch) writeMeta(tx *database.Tx, feedBytes int64) error {
	if marker := f.snapshotMarker; marker != nil {
		err := tx.Exec(sqlPutMarker, int64(marker.Index), int64(marker.Term),
			int64(marker.ConfigurationIndex), record.CopyWithChecksum(marker.Configuration))
		if err != nil {
			return err
		}
	}
	if err := writeDigest(tx, f.digest, f.terms); err != nil {
		return err
	}
	return tx.Exec(sqlPutMeta, int64(f.appliedIndex), int64(f.appliedTerm),
		int64(f.LastEntryTime), int64(f.LastIssuedID), f.LastLogChunkID, f.ClusterID,
		int64(f.FeedTrimmedIndex), feedBytes, int64(f.raftConfig.logIndex), record.CopyWithChecksum(f.raftConfig.encoded))
}

// writeDigest stores the digest, followed by the term history. Both must match the stored rows, so
// tx must be the transaction that flushes the rows.
func writeDigest(tx *database.Tx, digest Digest, terms TermHistory) error {
	doc, err := binary.Append(nil, binary.BigEndian, []uint64{digest.Index, digest.Term, digest.Sum})
	if err != nil {
		return err
	}
	doc, err = binary.Append(doc, binary.BigEndian, terms)
	if err != nil {
		return err
	}
	return tx.Exec("UPDATE meta SET digest = ?", record.AppendChecksum(doc))
}

// loadDigest reads what writeDigest stored. It returns zero values if the database has no digest.
func loadDigest(ctx context.Context, db *database.DB) (digest Digest, terms TermHistory, err error) {
	var doc []byte
	if err := db.LookupRow(ctx, "SELECT digest FROM meta", nil, &doc); err != nil || doc == nil {
		return digest, nil, err
	}

	doc, err = record.VerifyChecksum(doc)
	if err != nil {
		return digest, nil, err
	}

	var head [3]uint64
	headBytes, err := binary.Decode(doc, binary.BigEndian, &head)
	if err != nil {
		return digest, nil, err
	}
	digest = Digest{Index: head[0], Term: head[1], Sum: head[2]}

	terms = make(TermHistory, len(doc[headBytes:])/binary.Size(TermSpan{}))
	if len(terms) > 0 {
		_, err = binary.Decode(doc[headBytes:], binary.BigEndian, terms)
		// The digest's origin is not stored separately. It is that of the latest term.
		digest.Origin = terms[len(terms)-1].Origin
	}
	return digest, terms, err
}
