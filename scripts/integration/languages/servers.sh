# shellcheck shell=bash disable=SC2154 # languages.sh sets tmp, key, other_key and concurrency
#
# Runs a push example behind nginx, with a node and an agent.

# need PACKAGE COMMAND... installs a Debian package unless the command succeeds.
need() { "${@:2}" &>/dev/null || apt-get install -qq --no-install-recommends "$1" >&2 || fail "install $1"; }

is_listening() { (: <>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# free_port FIRST prints one of 5,000 ports. They are below the ephemeral range, so that an outgoing
# connection cannot take the port during a restart.
free_port() {
	local candidate=$(($1 + RANDOM % 5000))
	if is_listening $candidate; then free_port "$1"; else echo $candidate; fi
}

# Each prepare_NAME function sets app to the command that serves the copy in $tmp/NAME on $port.

prepare_aspnet() {
	# shellcheck source=scripts/lib/dotnet-env.sh
	source scripts/lib/dotnet-env.sh
	dotnet_offline build "$tmp/aspnet" --output "$tmp/built" >&2
	app=("$dotnet" "$tmp/built/Reports.dll" --urls "http://127.0.0.1:$port")
}

prepare_php() {
	need php-cli php --version
	need php-fpm compgen -c php-fpm
	cat >"$tmp/fpm.conf" <<-EOF
		error_log = $tmp/fpm.log
		[www]
		listen = 127.0.0.1:$port
		pm = static
		pm.max_children = $concurrency
		clear_env = no
		php_admin_value[error_log] = \${APP_LOG}
	EOF
	app=("$(compgen -c php-fpm | tail -n 1)" --nodaemonize --allow-to-run-as-root --fpm-config "$tmp/fpm.conf")
	location="include /etc/nginx/fastcgi_params; fastcgi_param SCRIPT_FILENAME $tmp/php/index.php; fastcgi_pass 127.0.0.1:$port;"
}

prepare_rails() {
	need puma command -v puma
	need ruby-railties gem list --installed --exact railties
	app=(puma --environment production --threads "$concurrency" --bind "tcp://127.0.0.1:$port" --dir "$tmp/rails")
}

whsec() { echo "whsec_$(printf %s "$1" | base64)"; }

# start_app [KEY] starts the example and waits until it listens.
start_app() {
	PUSH_KEY=$(whsec "${1-$key}") APP_LOG=$FLEET/logs/app setsid "${app[@]}" >>"$FLEET/logs/app" 2>&1 &
	app_pid=$!
	within 120 "the application starts" is_listening "$port"
}

# stop_app SIGNAL stops the example, including PHP's worker processes.
stop_app() {
	kill "-$1" -- "-$app_pid"
	wait "$app_pid" 2>/dev/null || true
	while is_listening "$port"; do sleep 0.1; done
}

# start_nginx sets url. Buffering, timeouts and the upstream HTTP version keep their defaults.
start_nginx() {
	local front
	front=$(free_port 25000)
	need nginx-light command -v nginx
	cat >"$FLEET/nginx.conf" <<-EOF
		daemon off;
		master_process off;
		pid nginx.pid;
		events {}
		http {
			access_log off;
			$(printf '%s_temp_path nginx; ' client_body proxy fastcgi uwsgi scgi)
			server { listen 127.0.0.1:$front; location / { $location } }
		}
	EOF
	nginx -p "$FLEET" -c nginx.conf -e stderr >"$FLEET/logs/nginx" 2>&1 &
	within 60 "nginx starts" is_listening "$front"
	url=http://127.0.0.1:$front
}

# start NAME starts all the servers. They stop when the subshell exits.
start() {
	port=$(free_port 20000)
	location="proxy_pass http://127.0.0.1:$port;"
	cp -R "examples/push/$1" "$tmp"
	plant_unusable_result "$1"
	"prepare_$1"
	export TMPDIR=$tmp
	source examples/fleet.sh
	start_app
	start_nginx
	(umask 077 && { whsec "$other_key" && whsec "$key"; } >"$FLEET/keys") # as during a rotation
	start_agent pusher --push "report.*=$url/jobs" --push-key-file "$FLEET/keys" --slots "$concurrency"
}
