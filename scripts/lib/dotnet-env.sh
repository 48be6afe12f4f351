# shellcheck shell=bash
#
# Source this file from the repository's root, with $tmp set. It sets $dotnet, and keeps .NET's state in $tmp.

dotnet=$(scripts/tool.sh dotnet)
mkdir -p "${tmp:?}/feed"
export DOTNET_CLI_HOME=$tmp NUGET_PACKAGES=$tmp/packages DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 \
	DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true DOTNET_GENERATE_ASPNET_CERTIFICATE=false

# dotnet_offline build|pack ARGUMENT... takes packages only from $tmp/feed, and leaves no build server running.
dotnet_offline() { "$dotnet" "$@" --source "$tmp/feed" --configuration Release --verbosity quiet -warnaserror --disable-build-servers; }
