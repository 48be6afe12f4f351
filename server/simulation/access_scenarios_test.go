package simulation

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// accessScenarios are the scenarios for identities, tokens, the audit log, secrets, agent enrollment
// and quotas.
var accessScenarios = []weightedGenerator{
	{1, func(g *opBuilder) { // an identity uses its token, and the audit log records a denied request
		g.put("/v1/identities/spare", jsonObject{"roles": []jsonObject{{"role": "viewer", "namespace": "default"}}})
		g.post("/v1/tokens", jsonObject{"identity": "spare", "expires_in": "1h"})
		g.add(operation{MethodOrAction: http.MethodGet, Path: "/v1/queues", Token: "@token:0", MustSucceed: g.mustSucceed})
		g.add(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Token: "@token:0", Body: encodeJSON(jsonObject{"type": "work"})}) // a viewer may not submit jobs
		g.sleep(11 * time.Second)                                                                                                            // the node records the use
		g.delete("/v1/tokens/@tokenid:0")
		g.post("/v1/tokens", jsonObject{"identity": "spare"}) // deleting the identity revokes this token
		g.delete("/v1/identities/spare")
	}},
	{1, func(g *opBuilder) { // a set of resources is applied, and then partly pruned
		const kept = "{kind: limit, name: managed, concurrency: 2}"
		for _, content := range []string{kept + "\n---\n{kind: type, name: managed}\n---\n{workflow: managed, steps: [{job: managed}]}", kept} {
			g.post("/v1/apply", jsonObject{"set": "main", "prune": true, "files": []jsonObject{{"path": "all.yaml", "content": content}}})
		}
	}},
	{1, func(g *opBuilder) { // a channel is deleted while a step retries; the address guard rejects every attempt
		g.put("/v1/secrets/CHAT", jsonObject{"value": "http://127.0.0.1:1/chat"})
		g.put("/v1/channels/chat", jsonObject{"type": "slack", "url_secret": "CHAT"})
		g.put("/v1/channels/mail", jsonObject{"type": "email", "smtp": "127.0.0.1:1", "from": "a@example.com", "to": []string{"b@example.com"}})
		g.post("/v1/channels/mail/test", nil)
		g.put("/v1/workflows/announce", jsonObject{"workflow": "announce", "steps": []jsonObject{
			{"notify": jsonObject{"channel": "chat", "title": "hello"}, "retry": jsonObject{"max_attempts": 3}},
		}})
		g.post("/v1/workflows/announce/runs", jsonObject{})
		g.delete("/v1/channels/chat")
	}},
	{1, func(g *opBuilder) { // secrets are encrypted again after the key changes
		g.put("/v1/secrets/spare", jsonObject{"value": "spare value"})
		g.put("/v1/secrets/kept", jsonObject{"value": "kept value"}) // never deleted, so that snapshots and backups contain a secret
		g.add(operation{MethodOrAction: doSwapSecretsKeys})
		g.add(operation{MethodOrAction: doRestart}) // loads the key file
		g.sleep(time.Second)
		g.post("/v1/cluster/rotate-secrets", nil)
		g.delete("/v1/secrets/spare")
	}},
	{1, func(g *opBuilder) { // an enrollment is approved, revoked and deleted
		g.post("/v1/join-tokens", jsonObject{"require_approval": true, "grant": jsonObject{"labels": jsonObject{"zone": "a"}, "types": []string{"work"}}})
		id := g.enrollAgent(false)
		path := "/v1/enrollments/" + id
		withKey := "?key_id=" + tokenid.Of(agentKeyHash(id))
		g.post(path+"/approve"+withKey, nil)
		g.delete("/v1/join-tokens/@jointokenid:0")
		g.post(path+"/revoke"+pick(g, "", withKey), nil)
		g.delete(path + pick(g, "", withKey))
	}},
	{1, func(g *opBuilder) { // one watch token expires, one stays and one is revoked
		g.post("/v1/jobs", jsonObject{"type": "work"})
		for _, ttl := range []string{"1s", "24h", "1h"} {
			g.post("/v1/watch-tokens", jsonObject{"job": "@job:0", "ttl": ttl, "result": true})
		}
		g.delete("/v1/watch-tokens/@watchtokenid:0")
	}},
	{0, func(g *opBuilder) { // two agents enroll but never connect, and the leader prunes the ephemeral enrollment
		g.post("/v1/join-tokens", jsonObject{"max_uses": 2})
		g.enrollAgent(true)
		kept := g.enrollAgent(false)
		g.patch("/v1/settings", jsonObject{"agent_retention": "1m"})
		g.sleep(125 * time.Second)
		g.patch("/v1/settings", jsonObject{"agent_retention": nil})
		g.post("/v1/enrollments/"+kept+"/revoke", nil) // succeeds only if this enrollment was not pruned
	}},
	{1, func(g *opBuilder) { // quotas, which are too high to affect other operations even if their removal fails
		const path, limit = "/v1/namespaces/default/quotas", 1_000_000
		g.put(path, jsonObject{"pending_jobs": limit, "unfinished_runs": limit, "submissions_per_minute": limit, "stored_bytes": limit * limit, "agents": limit})
		g.post("/v1/jobs", jsonObject{"type": "work"})
		g.sleep(time.Second)
		g.put(path, jsonObject{})
	}},
}

// enrollAgent enrolls a new agent with the most recent join token, and returns the agent's ID.
func (b *opBuilder) enrollAgent(ephemeral bool) string {
	id := b.uniqueName("enrolled-")
	keyHash := fmt.Sprintf("%x", agentKeyHash(id))
	b.post("/v1/enrollments", jsonObject{"join_token": "@jointoken:0", "agent": id, "key_hash": keyHash, "ephemeral": ephemeral})
	return id
}

func agentKeyHash(id string) []byte {
	hash := sha256.Sum256([]byte("orr_agent_" + id))
	return hash[:]
}

// collectCredentials records the secret and ID of a newly created token of any kind, so that
// placeholders in later operations can refer to them.
func (e *episode) collectCredentials(o operation, w response) {
	var kind string
	switch {
	case w.Code != http.StatusCreated:
		return
	case o.Path == "/v1/tokens":
		kind = "token"
	case o.Path == "/v1/join-tokens":
		kind = "jointoken"
	case o.Path == "/v1/watch-tokens":
		kind = "watchtoken"
	default:
		return
	}
	var created struct {
		ID    string `json:"id"`
		Token string `json:"token"`
	}
	if err := json.Unmarshal(w.Body.Bytes(), &created); err != nil {
		e.failf("decode POST %s: %v", o.Path, err)
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.credentials[kind] = append(e.credentials[kind], created.Token)
	e.credentials[kind+"id"] = append(e.credentials[kind+"id"], created.ID)
}

// writeSecretsKeyFile writes the node's secrets key file and returns its path. The first key
// encrypts. The file always contains both keys, so the node can decrypt the secrets in any backup.
func (e *episode) writeSecretsKeyFile() string {
	key := func(fill byte) string {
		return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{fill}, 32)) + "\n"
	}
	path, text := filepath.Join(e.dir, "secrets.key"), key(1)+key(2)
	if e.secretsKeysSwapped {
		text = key(2) + key(1)
	}
	if err := atomicfs.WriteFile(path, []byte(text)); err != nil { // running nodes reload the file
		e.t.Fatalf("write the secrets key file: %v", err)
	}
	return path
}
