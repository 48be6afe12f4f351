# Follows "Rebuild from a bucket" in docs/operations/kubernetes.md.

site_admin() { kubectl exec site-0 --container server -- orrery "$@"; }

rebuild_log_has() { kubectl logs site-0 --container rebuild >rebuild.log && grep -qF "$1" rebuild.log; }

start_minio() {
	mkdir -p minio/app/bin
	cp "$(command -v minio)" "$(command -v sh)" "$(command -v mkdir)" minio/app/bin
	(cd minio && add_libraries app/bin/* 2>/dev/null)
	chmod -R a+rX minio
	tar -c -C minio/app . | docker import --change 'ENV PATH=/bin' - "$image:minio" >/dev/null
	docker save "$image:minio" | $LOAD_IMAGE >/dev/null
	render minio | kubectl create -f - >/dev/null
}

# backup_passes TIME
backup_passes() { site_admin backup ls s3://backups/site --json | expect -s "any(.to > \"$1\")"; }

# site_has_jobs TYPES [NODES] waits for the nodes, and checks the sorted types of all jobs.
site_has_jobs() {
	eventually nodes_are_ready site_admin "${2-3}"
	site_admin job ls --json | expect -s "map(.type) | sort | join(\" \") == \"$1\""
}

lose_site() {
	helm uninstall site >/dev/null
	kubectl delete pvc --selector app.kubernetes.io/instance=site >/dev/null
}

scenario_rebuild() {
	local at site timeline
	${OPEN_FIREWALL-}
	start_minio
	site=(site "${chart[@]}" --set 'server.envFrom[0].secretRef.name=bucket'
		--set "server.args={--backup-to=s3://backups/site,--backup-encrypt-to=$(orrery backup keygen backup.key)}")
	helm install "${site[@]}" --set server.replicas=1 >/dev/null
	eventually backup_passes 0
	site_admin job submit before >/dev/null
	at=$(date -u +%FT%T.%3NZ)
	site_admin job submit mistake >/dev/null
	eventually backup_passes "$at"
	lose_site

	step "no cluster forms while the rebuild lacks its key"
	site+=(--set "server.rebuild.from=s3://backups/site,server.rebuild.at=$at,server.rebuild.keySecret=backup-key")
	helm install "${site[@]}" >/dev/null
	eventually rebuild_log_has backup.key
	kubectl get statefulset site -o json | expect '.status.readyReplicas == null'
	kubectl create secret generic backup-key --from-file backup.key >/dev/null
	kubectl delete pod site-0 >/dev/null
	site_has_jobs before
	site_admin cluster status --json | expect .paused
	site_admin cluster resume --force --yes >/dev/null
	site_admin job submit later >/dev/null
	kubectl delete secret backup-key >/dev/null

	step "the values stay set while all pods restart with a new image, and the first loses its volume"
	helm upgrade site deploy/helm/orrery --reuse-values --set-string image.tag=2 >/dev/null
	kubectl delete pvc data-site-0 --wait=false >/dev/null
	kubectl delete pod site-{0,1,2} --ignore-not-found >/dev/null
	site_has_jobs "before later"
	rebuild_log_has "already belongs to a cluster"
	kubectl delete pod site-0 >/dev/null
	site_has_jobs "before later"
	rebuild_log_has "is not empty"

	step "after another loss, the old values are rejected, and the advice works"
	lose_site
	kubectl create secret generic backup-key --from-file backup.key >/dev/null
	helm install "${site[@]}" --set server.replicas=1 >/dev/null
	eventually rebuild_log_has server.rebuild.ignoreTimelines
	timeline=$(grep -oP 'server.rebuild.from to \K\S+' rebuild.log)
	helm uninstall site >/dev/null
	helm install "${site[@]}" --set "server.replicas=1,server.rebuild.from=$timeline,server.rebuild.at=" >/dev/null
	site_has_jobs "before later" 1
	helm uninstall site >/dev/null
}
