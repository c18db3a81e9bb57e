#!/bin/sh
# Runs Debian 12 test machines with systemd as PID 1, each in its own namespaces. See README.md in this directory.
set -eu
self=$(readlink -f "$0")
here=$(dirname "$self")
PATH=$PATH:/usr/sbin:/sbin
umask 022
# The capabilities whose effect no namespace confines.
dropped=-sys_module,-sys_time,-sys_rawio,-sys_pacct,-syslog,-wake_alarm,-block_suspend,-mac_admin,-mac_override,-audit_control,-audit_read

# fail MESSAGE HINT
fail() {
	echo "machines: error: $1" >&2
	echo "machines: hint: $2" >&2
	exit 125
}

usage() {
	fail "$1" "see $here/README.md"
}

# await WHAT COMMAND... runs the command until it succeeds, for five minutes at most.
await() {
	what=$1 deadline=$(($(date +%s) + 300))
	shift
	until "$@"; do
		[ "$(date +%s)" -lt "$deadline" ] || fail "timed out waiting for $what" "the logs are in $state"
		sleep 0.2
	done
}

# detach LOG COMMAND... starts a process that outlives this command. It is in the cgroup that down kills.
detach() {
	log=$1
	shift
	# shellcheck disable=SC2016 # the inner shell expands them
	setsid --fork sh -c 'echo 0 >"$0" && exec "$@"' "$(cat "$state/.cgroup")/keeper/cgroup.procs" "$@" </dev/null >>"$log" 2>&1 9>&-
}

# prepare creates what the machines of a state directory share: a cgroup, and the keeper with its bridge.
prepare() {
	mkdir -p "$state"
	exec 9<"$state"
	flock 9
	if [ ! -e "$state/.cgroup" ]; then
		[ -z "$(ls -A "$state")" ] || fail "$state is not empty, and down would delete it" "choose a new state directory"
		mounted=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) ||
			fail "no cgroup2 file system is mounted" "use a host with the unified or the hybrid cgroup hierarchy"
		own=$(sed -n 's/^0:://p' /proc/self/cgroup)
		echo "$mounted${own%/}/isthmus-machines-$(echo "$state" | sha256sum | cut -c 1-8)" >"$state/.cgroup"
		mkdir -p "$(cat "$state/.cgroup")/keeper"
		detach "$state/.log" unshare --net "$self" --state "$state" --owner "$owner" keep
		await "the bridge" test -s "$state/.keeper"
	fi
	exec 9<&-
}

# keep holds the network namespace of the bridge, and removes everything when the owner exits.
keep() {
	ip link set lo up
	ip link add br0 up type bridge
	echo $$ >"$state/.keeper"
	[ -n "$owner" ] || exec sleep infinity
	tail --pid="$owner" -f /dev/null
	echo 0 >"$(dirname "$(cat "$state/.cgroup")")/cgroup.procs"
	down
}

# select_machine NAME sets name and dir for a machine that exists.
select_machine() {
	name=$1 dir=$state/$1
	[ -e "$dir/settings" ] || fail "no machine \"$name\" in $state" "start it with up"
}

# inside COMMAND... replaces this process with a command that runs as root in the selected machine.
inside() {
	pid=$(cat "$dir/pid" 2>/dev/null) || fail "machine $name is not running" "see $dir/console"
	# shellcheck disable=SC2016 # the inner shell expands them
	exec nsenter --target "$pid" --mount --uts --ipc --net --pid --cgroup --root --wd \
		env -i HOME=/root USER=root LANG=C.UTF-8 PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
		setpriv --bounding-set "$dropped" sh -c 'echo 0 >&9 && cd && exec "$@" 9>&-' sh "$@" \
		9>"$(cat "$state/.cgroup")/machine-$name/init.scope/cgroup.procs"
}

# booted PREVIOUS-PID succeeds once a new systemd has started its units, whether or not some failed.
booted() {
	[ ! -e "$dir/exited" ] || fail "machine $name stopped with status $(cat "$dir/exited")" "$(tail -n 20 "$dir/log" "$dir/console")"
	current=$(cat "$dir/pid" 2>/dev/null) && [ "$current" != "$1" ] && [ -S "/proc/$current/root/run/systemd/private" ] || return 1
	case $( (inside timeout 10 systemctl is-system-running --wait) 2>/dev/null) in
	running | degraded) (inside /lib/systemd/systemd-networkd-wait-online --quiet --interface eth0) ;;
	*) return 1 ;;
	esac
}

up() {
	name=$1 dir=$state/$1 address='' gateway='' dns='' netns='' bridge=br0 resolved='' enable=''
	shift
	case $name in '' | -* | *[!a-z0-9-]*) usage "\"$name\" is not a host name" ;; esac
	while [ $# -gt 0 ]; do
		case $1 in
		--resolved) resolved=yes ;;
		--address | --gateway | --dns | --netns | --bridge | --enable)
			case ${2-} in '' | *\'*) usage "$1 needs a value without quotes" ;; esac
			eval "${1#--}=\$2"
			shift
			;;
		*) usage "unknown option $1" ;;
		esac
		shift
	done
	case $address in */*) ;; *) usage "up needs --address IP/PREFIX" ;; esac
	base=$("$here/rootfs.sh")
	prepare
	[ -n "$netns" ] || netns=/proc/$(cat "$state/.keeper")/ns/net
	mkdir "$dir" 2>/dev/null || fail "machine $name already exists in $state" "choose another name, or run down"
	cat >"$dir/settings" <<-END
		name='$name' address='$address' gateway='$gateway' dns='$dns' netns='$netns' bridge='$bridge' resolved='$resolved'
		enable='$enable' base='$base' cgroup='$(cat "$state/.cgroup")/machine-$name' dropped='$dropped'
	END
	touch "$dir/console"
	detach "$dir/log" "$here/boot.sh" supervise "$dir"
	await "$name to boot" booted none
}

reboot() {
	previous=$(cat "$dir/pid")
	case ${1-} in
	'') (inside systemctl --no-block reboot) || true ;; # the shutdown may kill systemctl
	--hard) touch "$dir/reset" && echo 1 >"$(cat "$state/.cgroup")/machine-$name/cgroup.kill" ;;
	*) usage "unknown option $1" ;;
	esac
	await "$name to reboot" booted "$previous"
}

# down kills every process. The mounts and network interfaces end with their namespaces.
down() {
	cgroup=$(cat "$state/.cgroup" 2>/dev/null) || return 0
	if [ -d "$cgroup" ]; then
		echo 1 >"$cgroup/cgroup.kill"
		await "the machines to stop" grep -q 'populated 0' "$cgroup/cgroup.events"
		find "$cgroup" -depth -type d -delete
	fi
	rm -rf "$state"
}

state=${ISTHMUS_MACHINES-} owner=''
while :; do
	case ${1-} in
	--state) state=${2-} ;;
	--owner) owner=${2-} ;;
	*) break ;;
	esac
	[ $# -ge 2 ] || usage "$1 needs a value"
	shift 2
done
[ -n "$state" ] || usage "no state directory: set --state or ISTHMUS_MACHINES"
state=$(readlink -m "$state")
[ "$(id -u)" = 0 ] || fail "test machines need root" "run the command with sudo"

command=${1-}
case $command:$# in
keep:1 | down:1) "$command" ;;
up:1 | exec:[12]) usage "too few arguments for $command" ;;
up:*) shift && up "$@" ;;
exec:*)
	select_machine "$2"
	shift 2
	[ "$1" != -- ] || shift
	inside "$@"
	;;
copy:4)
	select_machine "$2"
	mode=$(stat --dereference --format %a "$3")
	# shellcheck disable=SC2016 # the inner shell expands them
	inside sh -c 'mkdir -p "$(dirname "$1")" && cat >"$1.new" && chmod "$0" "$1.new" && mv -T "$1.new" "$1"' "$mode" "$4" <"$3"
	;;
reboot:[23]) select_machine "$2" && reboot "${3-}" ;;
netns:1) echo "/proc/$(cat "$state/.keeper")/ns/net" ;;
netns:2) select_machine "$2" && echo "/proc/$(cat "$dir/pid")/ns/net" ;;
*) usage "unknown command, or wrong number of arguments: $*" ;;
esac
