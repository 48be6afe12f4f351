package datadir

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

// rescueNameFormat is the format string for naming a rescue directory. The last two fields are the
// dataDirTag of the lost data directory and a random number.
//
// The rescue file inside has the same name plus ".db". An operator can therefore collect the files
// of several nodes in one directory without name clashes.
const rescueNameFormat = "orrery-rescue-index-%d-term-%d-cluster-%s-node-%s-dir-%s-%d"

// lossMarkerSuffix turns the name of a rescue directory into the name of a loss marker. The marker
// is an empty file that exists from the start of a rescue until the rescue file is complete. It
// therefore records the loss even if the node is killed or the disk is full.
const lossMarkerSuffix = ".incomplete"

var rescueNamePattern = lazyregexp.New(`^orrery-rescue-index-(\d{1,19})-term-(\d{1,19})-cluster-(.+?)-node-(.+?)(?:-dir-([0-9a-f]{12}))?-\d+(\.db|\.incomplete)?$`)

// RescueFile describes a backup that a node saved when it lost its files. Term and Index identify
// the last log entry in the backup. Comparing these positions is meaningful only for backups of the
// same cluster.
type RescueFile struct {
	Path      string    `json:"path"`
	ClusterID string    `json:"cluster_id"`
	NodeID    string    `json:"node"`
	Term      uint64    `json:"term"`
	Index     uint64    `json:"index"`
	SavedAt   time.Time `json:"saved_at"`
	// SameDataDir is true if the node that saved the file used the same data directory path as the
	// one passed to FindRescueFiles.
	SameDataDir bool `json:"same_data_dir"`
	// UnverifiedOwner names the file's owner if the file is in a world-writable directory and it is
	// unknown whether that user ran the node. Otherwise it is empty.
	UnverifiedOwner string `json:"unverified_owner,omitempty"`

	inTempDir bool
}

// Describe returns the file's path for a message, followed by a warning if its owner is unverified.
func (f RescueFile) Describe() string {
	if f.UnverifiedOwner == "" {
		return f.Path
	}
	return fmt.Sprintf("%s (owned by the user %s; if the node did not run as that user, do not use the file and move it to another directory)",
		f.Path, f.UnverifiedOwner)
}

// dataDirTag identifies a data directory by its absolute path. It distinguishes the rescue files of
// nodes that share a parent directory or a temporary directory.
func dataDirTag(abs string) string {
	sum := sha256.Sum256([]byte(abs))
	return hex.EncodeToString(sum[:6])
}

// FindRescueFiles searches for rescue files next to the given data directory and in the temporary
// directory, which is where a node saves them. It finds a file even if the file was copied there
// without its enclosing directory. The data directory need not exist.
//
// The result is grouped by cluster. Within a cluster, the file with the highest term, and then the
// highest index, comes first. The result can include the files of other nodes and of earlier
// incidents. It omits files that have no cluster ID, because they contain no data. In a
// world-writable directory, it also omits the files of unrelated users (see checkRescueOwner).
func FindRescueFiles(dataDir string) []RescueFile {
	files, _ := findRescueFilesAndMarkers(dataDir)
	return files
}

// FindRelatedRescueFiles is like FindRescueFiles, but omits a file in the temporary directory unless it is from
// this data directory or from the cluster in its node.json. All nodes on a machine share the temporary directory.
func FindRelatedRescueFiles(dataDir string) []RescueFile {
	var identity nodeIdentity
	if content, err := os.ReadFile(filepath.Join(dataDir, IdentityFile)); err == nil {
		_ = json.Unmarshal(content, &identity) // Open reports a damaged file
	}

	return slices.DeleteFunc(FindRescueFiles(dataDir), func(f RescueFile) bool {
		return f.inTempDir && !f.SameDataDir && f.ClusterID != identity.ClusterID
	})
}

// findRescueFilesAndMarkers is like FindRescueFiles, but also returns the loss markers of unfinished rescues.
func findRescueFilesAndMarkers(dataDir string) (files, markers []RescueFile) {
	abs, err := filepath.Abs(dataDir)
	if err != nil || dataDir == "" {
		return nil, nil
	}

	for _, parent := range rescueDirCandidates(abs) {
		entries, _ := os.ReadDir(parent) // an unreadable directory must not prevent a start or a recovery
		for _, entry := range entries {
			file, ok := inspectRescueEntry(filepath.Join(parent, entry.Name()), abs)
			if !ok {
				continue
			}
			// A rescue of an empty database proves the loss but has no data, so it counts as a marker too.
			isMarker := strings.HasSuffix(file.Path, lossMarkerSuffix) || file.Index == 0
			if isMarker {
				markers = append(markers, file)
			} else {
				files = append(files, file)
			}
		}
	}

	slices.SortStableFunc(files, func(a, b RescueFile) int {
		return cmp.Or(cmp.Compare(a.ClusterID, b.ClusterID), cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index))
	})
	return files, markers
}

// inspectRescueEntry describes the rescue file, rescue directory or loss marker at path. It returns false if
// path is none of these, or cannot be trusted or read. dataDir must be absolute.
func inspectRescueEntry(path, dataDir string) (RescueFile, bool) {
	match := rescueNamePattern().FindStringSubmatch(filepath.Base(path))
	if match == nil {
		return RescueFile{}, false
	}
	index := match[1]
	term := match[2]
	clusterID := match[3]
	nodeID := match[4]
	dirTag := match[5]
	suffix := match[6]

	file := RescueFile{
		Path:        path,
		ClusterID:   clusterID,
		NodeID:      nodeID,
		SameDataDir: dirTag == dataDirTag(dataDir),
		inTempDir:   filepath.Dir(path) == filepath.Clean(os.TempDir()),
	}

	var accepted bool
	file.UnverifiedOwner, accepted = checkRescueOwner(file.Path, dataDir, os.Geteuid())
	if !accepted {
		return RescueFile{}, false
	}

	file.Index, _ = strconv.ParseUint(index, 10, 64) // the pattern allows only valid numbers
	file.Term, _ = strconv.ParseUint(term, 10, 64)
	if suffix == "" { // a rescue directory
		file.Path = rescueFileIn(file.Path)
	}
	info, err := os.Stat(file.Path)
	if err != nil {
		return RescueFile{}, false
	}
	file.SavedAt = info.ModTime()
	return file, true
}

// sameDataDirPaths applies format to each file whose SameDataDir field is set.
func sameDataDirPaths(files []RescueFile, format func(RescueFile) string) (paths []string) {
	for _, f := range files {
		if f.SameDataDir {
			paths = append(paths, format(f))
		}
	}
	return paths
}

// CheckNewClusterAllowed returns an error if a node has saved a rescue file for the given data
// directory, or has tried to save one.
//
// A service manager restarts a node that has lost its data. If the node then formed an empty
// cluster, that cluster would issue IDs that clients already hold for other jobs.
func CheckNewClusterAllowed(dataDir string) error {
	files, markers := findRescueFilesAndMarkers(dataDir)
	var evidence []string
	source := "the latest backup or another node's rescue file, whichever is more recent"
	if paths := sameDataDirPaths(files, RescueFile.Describe); len(paths) > 0 {
		evidence = append(evidence, "saved the rescue file "+strings.Join(paths, " and "))
		source = "the most recent rescue file of any node (highest term, then highest index, within the cluster that had your data), or from a backup if that is more recent"
	}
	if paths := sameDataDirPaths(markers, RescueFile.Describe); len(paths) > 0 {
		evidence = append(evidence, "left the marker "+strings.Join(paths, " and ")+
			" after a rescue that did not finish (neither a marker nor a *.db.part file is a usable backup)")
	}
	if len(evidence) == 0 {
		return nil
	}

	return fmt.Errorf("this node will not start an empty cluster, because it lost the data in %s and %s, and an empty cluster would reuse job IDs. "+
		"If the data still exists, stop the node, put the data back or mount its volume, and start the node again, unless the node has already rejoined its cluster. "+
		"If other nodes still have their data, start them and let this node join with --join; if they are a minority, see `orrery cluster recover --help`. "+
		"Otherwise rebuild the cluster from %s: "+remedy.RebuildSteps+". "+
		"To start an empty cluster on purpose, stop all clients, move each node's rescue files to another directory and restart the nodes (move everything named orrery-rescue-*, and not into the temporary directory)",
		dataDir, strings.Join(evidence, " and "), source)
}

// rescueFileIn returns the path of the file in a rescue directory.
func rescueFileIn(dir string) string { return filepath.Join(dir, filepath.Base(dir)+".db") }

// rescueDirCandidates returns the directories in which a node tries to save a rescue file, in order.
func rescueDirCandidates(dataDir string) []string {
	return slices.Compact([]string{filepath.Dir(dataDir), filepath.Clean(os.TempDir())})
}

// RescuableDatabase describes the database that a node still has open after losing its files.
type RescuableDatabase struct {
	// ClusterID is the database's cluster ID, or "" if the database is empty.
	ClusterID string
	// FormerClusterIDs lists the clusters from which that cluster was recovered or rebuilt.
	FormerClusterIDs []string
	// Index and Term identify the last log entry that the database has applied.
	Index, Term uint64
	// Backup writes a backup of the database to path.
	Backup func(path string) error
}

// RescueAndExplainLostFiles returns the error to report when a node has stopped because one of its
// required files disappeared. The "lost" parameter is the error from checking those files.
//
// The database that is still open may be the last copy of the data. This method therefore first
// saves the database outside the data directory, unless it is empty.
func (d *Dir) RescueAndExplainLostFiles(lost error, standalone bool, db RescuableDatabase) error {
	return fmt.Errorf("the node stopped because it can no longer keep its data: %w. "+
		"If the files still exist, put them back or mount the volume, and start the node again, unless the node has already rejoined its cluster. Otherwise %s",
		lost, d.saveRescueFile(standalone, db))
}

// saveRescueFile saves the database and returns the advice for an operator who cannot put the files back.
func (d *Dir) saveRescueFile(standalone bool, db RescuableDatabase) string {
	if db.ClusterID == "" && d.ClusterID() == "" {
		return "move the rest of the directory aside and start the node again; it had not received any cluster data, so it saved no rescue file"
	}
	// The database is empty, but the node did belong to a cluster, so the loss must still be recorded. A
	// backup that always fails makes saveRescueBackup leave only a loss marker.
	if db.ClusterID == "" {
		db = RescuableDatabase{ClusterID: d.ClusterID(), Backup: func(string) error { return errors.New("it is empty") }}
	}

	path, err := d.saveRescueBackup(db)
	if err != nil {
		return fmt.Sprintf("use another node's data or a backup, because the open database could not be saved (%v): %s",
			err, remedy.LostDatabaseAdvice)
	}

	return d.adviseAfterRescue(path, standalone, db)
}

// adviseAfterRescue tells the operator how to get the node running again, given its rescue file at path.
func (d *Dir) adviseAfterRescue(path string, standalone bool, db RescuableDatabase) string {
	saved := fmt.Sprintf("This node's rescue file has term %d, index %d and was saved to %s", db.Term, db.Index, path)
	if split, found := d.SplitBrain(); found {
		return fmt.Sprintf("move the rest of the directory aside and start the node with --join %s and without --bootstrap-expect. "+
			"This node was running separately from cluster %s, so do not rebuild that cluster from this node's rescue file. %s",
			split.Address, split.ClusterID, saved)
	}
	if other, found := d.findCompetingRescueFile(db); found && standalone {
		return fmt.Sprintf("rebuild the cluster from the rescue file that has your data: "+remedy.RebuildSteps+". "+
			"The rescue file %s is more recent than this node's or is from another cluster, so it may have data that this node lacked. %s",
			other.Describe(), saved)
	}

	const replacedCluster = "If this cluster started empty after an earlier loss, its rescue files lack the earlier data; " +
		"move them to another directory, and use the earlier cluster's rescue file or backup instead"
	if standalone { // rely on the caller's flag, because the peer list in node.json can be outdated
		return fmt.Sprintf("move the rest of the directory aside, run %s, and then start the node; that backup was just saved from the open database. %s",
			remedy.RebuildCommand(d.path, path), replacedCluster)
	}
	return "move the rest of the directory aside and let the node join again, provided that a majority of the nodes still have their data. " +
		"If only a minority still have their data, run `orrery cluster recover` on the node with the most recent data (compare the nodes with --dry-run), unless a rescue file is more recent. " +
		"The most recent copy has the highest term, then the highest index. " +
		"If a rescue file is the most recent copy, or if no node has its data, rebuild the cluster from the most recent rescue file: " + remedy.RebuildSteps + ". Do not choose by file time. " +
		replacedCluster + ". " + saved
}

// findCompetingRescueFile returns a rescue file that may have data that db lacks. That is a more
// recent file of the same cluster, or a file for this directory from a cluster that db does not
// descend from.
func (d *Dir) findCompetingRescueFile(db RescuableDatabase) (RescueFile, bool) {
	for _, f := range FindRescueFiles(d.path) {
		isSameCluster := f.ClusterID == db.ClusterID
		isNewer := isSameCluster && cmp.Or(cmp.Compare(f.Term, db.Term), cmp.Compare(f.Index, db.Index)) > 0
		isUnrelated := !isSameCluster && !slices.Contains(db.FormerClusterIDs, f.ClusterID)
		if isNewer || (isUnrelated && f.SameDataDir) {
			return f, true
		}
	}
	return RescueFile{}, false
}

// saveRescueBackup saves a backup next to the data directory and returns the backup's path. If that
// fails, it tries the system's temporary directory. It never writes into the data directory, which
// may be about to be deleted or hidden by a mount. Unless it succeeds, it leaves a loss marker in
// each location that allows one.
//
// The path includes the log position, so that an operator can compare the backups of several nodes.
// File times are misleading, because a lagging node may be the last to write its backup.
func (d *Dir) saveRescueBackup(db RescuableDatabase) (string, error) {
	// The random number only avoids name clashes.
	name := fmt.Sprintf(rescueNameFormat, db.Index, db.Term, db.ClusterID, d.NodeID(), dataDirTag(d.path), rand.Uint32())

	var markers, failures []string
	for _, parent := range rescueDirCandidates(d.path) {
		dir := filepath.Join(parent, name)
		// Try the backup even if the marker cannot be created or synced.
		if marker, err := os.OpenFile(dir+lossMarkerSuffix, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600); err == nil {
			markers = append(markers, marker.Name())
			_ = errors.Join(marker.Close(), atomicfs.SyncDir(parent))
		}
		if err := saveInNewDir(dir, db.Backup); err != nil {
			failures = append(failures, err.Error())
			continue
		}

		_ = atomicfs.SyncDir(parent)
		for _, marker := range markers {
			_ = os.Remove(marker)
		}
		return rescueFileIn(dir), nil
	}
	return "", errors.New(strings.Join(slices.Compact(failures), "; "))
}

// saveInNewDir creates a rescue directory and saves the backup in it. It removes the directory if
// the backup fails.
func saveInNewDir(dir string, backup func(path string) error) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	err := backup(rescueFileIn(dir))
	if err != nil {
		_ = os.RemoveAll(dir)
		return err
	}

	_ = atomicfs.IgnoreInGit(dir) // the rescue has succeeded without it
	return nil
}
