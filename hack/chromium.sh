#!/bin/sh
# Prints the path of the browser for the dashboard's tests: ISTHMUS_CHROMIUM, else a Chromium or Chrome on PATH, else Debian's.
# That one is unpacked into .tools/chromium, with a font and the libraries that this machine lacks. It needs no root.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
home=$root/.tools/chromium
if [ -n "${ISTHMUS_CHROMIUM-}" ]; then
	echo "$ISTHMUS_CHROMIUM"
	exit 0
fi

# found NAME... exits with the first that runs. Ubuntu's chromium-browser can be a stub that only asks for a snap.
found() {
	for name; do
		if "$name" --version >/dev/null 2>&1; then
			command -v "$name"
			exit 0
		fi
	done
}
found chromium-headless-shell chromium chromium-browser google-chrome "$home/run"

mkdir -p "$root/.tools"
exec 9>"$home.lock" # tests start at the same time
flock 9
found "$home/run"
work=$(mktemp -d "$home.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
cat >"$work/fonts.conf" <<'END'
<fontconfig>
  <dir prefix="relative">usr/share/fonts</dir>
  <dir>/usr/share/fonts</dir>
  <cachedir prefix="xdg">fontconfig</cachedir>
  <include ignore_missing="yes">/etc/fonts/conf.d</include>
</fontconfig>
END
cat >"$work/run" <<'END'
#!/bin/sh
home=$(dirname "$0")
for directory in "$home"/lib/*-linux-gnu "$home"/usr/lib/*-linux-gnu "$home"/usr/lib/*-linux-gnu/pulseaudio; do
	LD_LIBRARY_PATH=$directory${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
done
export LD_LIBRARY_PATH FONTCONFIG_FILE="$home/fonts.conf"
exec "$home/usr/lib/chromium/chromium-headless-shell" "$@"
END
chmod 0755 "$work" "$work/run"
echo "chromium: fetching Debian's chromium-headless-shell (about 100 MB)" >&2
"$root/hack/debian.sh" --with-dependencies "$work" chromium-headless-shell fonts-liberation && "$work/run" --version >&2 || {
	echo "chromium: error: no Chromium is on PATH, and Debian's could not be fetched or does not run here" >&2
	echo 'chromium: hint: install Chromium or Google Chrome, or set ISTHMUS_CHROMIUM to its path' >&2
	exit 1
}
rm -rf "$home"
mv -T "$work" "$home"
echo "$home/run"
