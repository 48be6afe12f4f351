package tables

import (
	"bytes"
	"database/sql/driver"
	"slices"

	"github.com/klauspost/compress"
	"github.com/minio/minlz"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// These statements maintain the payloads that are stored outside their jobs' rows. See
// record.WithJobPayloads.
const (
	sqlPutPayload = `INSERT INTO job_payloads (job, payload) VALUES (?, ?)
		ON CONFLICT (job) DO UPDATE SET payload = excluded.payload WHERE payload <> excluded.payload`
	sqlFindPayload          = "SELECT job FROM job_payloads WHERE job BETWEEN ? AND ? LIMIT 1"
	sqlDeleteUnusedPayloads = `DELETE FROM job_payloads WHERE job BETWEEN ? AND ?
		AND NOT EXISTS (SELECT 1 FROM jobs WHERE id = job_payloads.job AND payload_at IS NOT NULL)`
	// Selects a job's stored size, and the start of its document if it has finished. Only then can the
	// document be compressed, in which case its header holds the uncompressed size.
	sqlJobSize = `SELECT length(doc) + coalesce((SELECT length(payload) FROM job_payloads WHERE job = jobs.id), 0),
		iif(state >= 5, substr(doc, 1, 32), NULL) FROM jobs WHERE id = ?`
)

// largePayload returns the job's payload if it is large enough to be stored separately, and
// otherwise nil.
func largePayload(j *model.Job) []byte {
	for _, payload := range [][]byte{j.Payload, j.PayloadBytes} {
		if len(payload) >= record.MinSeparatePayloadBytes {
			return payload
		}
	}
	return nil
}

// payloadWriter writes the rows of jobs with large payloads.
type payloadWriter struct {
	insertJobStmt, putPayloadStmt *database.Statement
	compressedSample              []byte // scratch space
}

// A payload is considered random if a sample has few repeated strings and nearly the entropy of
// base64, which is 6 bits per byte.
const (
	payloadSampleBytes  = 2 << 10
	minRandomSampleBits = payloadSampleBytes * 11 / 2
)

// isMostlyRandomPayload reports whether a job consists mainly of a large, random payload. Such a job
// is not compressed when it finishes, because that would rewrite the payload for little gain.
func (w *payloadWriter) isMostlyRandomPayload(j *model.Job) bool {
	payload := largePayload(j)
	if payload == nil || int64(len(payload)) < record.StoredJobSize(j)*3/4 {
		return false
	}

	sample := payload[len(payload)/2:][:payloadSampleBytes]
	if compress.ShannonEntropyBits(sample) < minRandomSampleBits {
		return false
	}

	var err error
	w.compressedSample, err = minlz.AppendEncoded(w.compressedSample[:0], sample, minlz.LevelFastest)
	return err == nil && len(w.compressedSample) > len(sample)*7/8
}

func (w *payloadWriter) prepare(tx *database.Tx, jobColumns []string) (err error) {
	w.insertJobStmt, err = tx.Prepare(insertJobsSQL(append(slices.Clone(jobColumns), "payload_at"), 1))
	if err != nil {
		return err
	}
	w.putPayloadStmt, err = tx.Prepare(sqlPutPayload)
	return err
}

// put writes a job's row without its payload, and writes the payload only if it has changed. It
// modifies doc. If doc does not contain a large payload, put does nothing and returns false.
func (w *payloadWriter) put(j *model.Job, row []driver.NamedValue, doc []byte) (bool, error) {
	payload := largePayload(j)
	if payload == nil {
		return false, nil
	}
	offset := bytes.Index(doc, payload)
	if offset < 0 {
		return false, nil
	}

	w.putPayloadStmt.Args[0].Value = int64(j.ID)
	w.putPayloadStmt.Args[1].Value = payload
	if err := w.putPayloadStmt.Exec(); err != nil {
		return false, err
	}

	args := w.insertJobStmt.Args
	for i := range row {
		args[i].Value = row[i].Value
	}
	args[record.DocColumnIndex].Value = append(doc[:offset], doc[offset+len(payload):]...)
	args[len(row)].Value = int64(offset)
	return true, w.insertJobStmt.Exec()
}

// deleteUnusedPayloads deletes the payloads that the changed jobs no longer refer to. The changes
// must be sorted by ID, and their rows must have been written.
func deleteUnusedPayloads(tx *database.Tx, changes []jobChange) error {
	if len(changes) == 0 {
		return nil
	}

	// If the whole ID range has no separate payload, one query saves all the deletions below.
	found := false
	idRange := []int64{int64(changes[0].Key), int64(changes[len(changes)-1].Key)}
	err := tx.Query(sqlFindPayload, idRange, func([]driver.Value) error {
		found = true
		return nil
	})
	if err != nil || !found {
		return err
	}

	for i := 0; i < len(changes); i++ {
		if !changes[i].MayExistOnDisk {
			continue
		}
		// One statement covers all consecutive IDs.
		first := changes[i].Key
		for i+1 < len(changes) && changes[i+1].MayExistOnDisk && changes[i+1].Key == changes[i].Key+1 {
			i++
		}
		if err := tx.Exec(sqlDeleteUnusedPayloads, int64(first), int64(changes[i].Key)); err != nil {
			return err
		}
	}
	return nil
}
