package datadir

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/remedy"
)

// rescueNameFormat is the format string for naming a rescue directory. A random suffix is appended
// to the name. The last field is the dataDirTag of the lost data directory.
//
// The rescue file inside has the same name plus ".db". An operator can therefore collect the files
// of several nodes in one directory without name clashes.
const rescueNameFormat = "orrery-rescue-index-%d-term-%d-cluster-%s-node-%s-dir-%s-"

var rescueNamePattern = regexp.MustCompile(`^orrery-rescue-index-(\d{1,19})-term-(\d{1,19})-cluster-(.*?)-node-(.+?)(?:-dir-([0-9a-f]{12}))?-\d+(\.db)?$`)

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
// incidents.
func FindRescueFiles(dataDir string) []RescueFile {
	abs, err := filepath.Abs(dataDir)
	if err != nil || dataDir == "" {
		return nil
	}
	var files []RescueFile
	for _, parent := range rescueParents(abs) {
		entries, _ := os.ReadDir(parent) // an unreadable directory must not prevent a start or a recovery
		for _, entry := range entries {
			m := rescueNamePattern.FindStringSubmatch(entry.Name())
			if m == nil {
				continue
			}
			f := RescueFile{Path: filepath.Join(parent, entry.Name()), ClusterID: m[3], NodeID: m[4], SameDataDir: m[5] == dataDirTag(abs)}
			f.Index, _ = strconv.ParseUint(m[1], 10, 64) // the pattern allows only valid numbers
			f.Term, _ = strconv.ParseUint(m[2], 10, 64)
			if m[6] == "" {
				f.Path = rescueFileIn(f.Path)
			}
			if info, err := os.Stat(f.Path); err == nil {
				f.SavedAt = info.ModTime()
				files = append(files, f)
			}
		}
	}
	slices.SortStableFunc(files, func(a, b RescueFile) int {
		return cmp.Or(cmp.Compare(a.ClusterID, b.ClusterID), cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index))
	})
	return files
}

// CheckNewClusterAllowed returns an error if one of the files was saved for the given data
// directory. The files must come from FindRescueFiles for that directory.
//
// A service manager restarts a node that has lost its data. If the node then formed an empty
// cluster, that cluster would issue IDs that clients already hold for other jobs.
func CheckNewClusterAllowed(dataDir string, files []RescueFile) error {
	var paths []string
	for _, f := range files {
		if f.SameDataDir {
			paths = append(paths, f.Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	return fmt.Errorf("this node will not start an empty cluster, because it lost the data in %s and saved the rescue file %s, and an empty cluster would reuse job IDs. "+
		"If the data still exists, stop the node, put the data back or mount its volume, and start the node again. "+
		"If other nodes still have their data, start them and let this node join with --join; if they are a minority, see `orrery cluster recover --help`. "+
		"Otherwise rebuild the cluster from the most recent rescue file of any node (highest term, then highest index): "+remedy.RebuildSteps+". "+
		"To start an empty cluster on purpose, stop all clients, move each node's rescue files to another directory and restart the nodes",
		dataDir, strings.Join(paths, " and "))
}

// rescueFileIn returns the path of the file in a rescue directory.
func rescueFileIn(dir string) string { return filepath.Join(dir, filepath.Base(dir)+".db") }

// rescueParents returns the directories in which a node tries to save a rescue file, in order.
func rescueParents(dataDir string) []string {
	return slices.Compact([]string{filepath.Dir(dataDir), filepath.Clean(os.TempDir())})
}

// RescueAndExplainLostFiles returns the error to report when a node has stopped because one of its
// PinnedFiles disappeared. The "lost" parameter is the error from checking those files.
//
// The database that is still open may be the last copy of the data. This method therefore first
// calls the backup function to save the database outside the data directory. The index and
// term identify the last log entry that the database has applied. clusterID is the database's
// cluster ID, or "" if the database is empty.
func (d *Dir) RescueAndExplainLostFiles(lost error, standalone bool, clusterID string, index, term uint64, backup func(path string) error) error {
	advice := "If the files still exist, put them back or mount the volume, and start the node again"
	path, err := d.saveRescueBackup(cmp.Or(clusterID, d.ClusterID()), index, term, backup)
	switch {
	case err != nil:
		advice += fmt.Sprintf(". Otherwise use another node's data or a backup, because the open database could not be saved (%v)", err)
	case !standalone: // rely on the caller's flag, because the peer list in node.json can be outdated
		advice += fmt.Sprintf(". Otherwise move the rest of the directory aside and let the node join again, provided that a majority of the nodes still have their data. "+
			"If only a minority still have their data, run `orrery cluster recover` on the node with the most recent data (compare the nodes with --dry-run), unless a rescue file is more recent. "+
			"The most recent copy has the highest term, then the highest index. "+
			"If a rescue file is the most recent copy, or if no node has its data, rebuild the cluster from the most recent rescue file: "+remedy.RebuildSteps+". Do not choose by file time. "+
			"This node's rescue file has term %d, index %d and was saved to %s", term, index, path)
	default:
		advice += fmt.Sprintf(". Otherwise move the rest of the directory aside, run %s, and then start the node; that backup was just saved from the open database", remedy.RebuildCommand(d.path, path))
	}
	return fmt.Errorf("the node stopped because it can no longer keep its data: %w. %s", lost, advice)
}

// saveRescueBackup saves a backup next to the data directory and returns the backup's path. If that
// fails, it tries the system's temporary directory. It never writes into the data directory, which
// may be about to be deleted or hidden by a mount.
//
// The path includes the log position, so that an operator can compare the backups of several nodes.
// File times are misleading, because a lagging node may be the last to write its backup.
func (d *Dir) saveRescueBackup(clusterID string, index, term uint64, backup func(path string) error) (path string, err error) {
	for _, parent := range rescueParents(d.path) {
		var dir string
		if dir, err = os.MkdirTemp(parent, fmt.Sprintf(rescueNameFormat, index, term, clusterID, d.NodeID(), dataDirTag(d.path))); err != nil {
			continue
		}
		path = rescueFileIn(dir)
		if err = backup(path); err == nil {
			return path, nil
		}
		_ = os.RemoveAll(dir)
	}
	return "", err
}
