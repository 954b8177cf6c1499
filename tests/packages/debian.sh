#!/bin/sh
# Runs commands of the book on a machine without the Debian package. They install and remove it.
#
#   unshare --mount --net --pid --fork --kill-child sh debian.sh PACKAGE.deb COMMANDS...
#
# The machine is an overlay of this machine's files, so this machine does not change.
set -e
dir=$(mktemp -d)
trap 'cd / && umount --recursive --lazy "$dir/root" && rm -rf "$dir"' EXIT
mkdir "$dir/changes" "$dir/work" "$dir/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$dir/changes,workdir=$dir/work" "$dir/root"
for file in bin/kubectl-zk man1/kubectl-zk-shell.1.gz man1/zabra-run.1.gz completions/zabra; do
    dpkg-deb --contents "$1" | grep --fixed-strings "$file"
done
dpkg-deb --fsys-tarfile "$1" | tar --extract --to-stdout ./usr/share/doc/zabra/copyright |
    grep 'Copyright.*Tokio Contributors'
cp "$1" "$dir/root"
shift
cd "$dir/root"
mount --rbind /dev dev
mount -t proc proc proc
ip link set lo up
# Images of Debian can have a policy against services.
rm -f usr/sbin/policy-rc.d
# Indexing all man pages would take most of the time.
rm -f var/lib/man-db/auto-update
# Instead of systemd, this starts and stops the service by its unit.
cat >usr/bin/systemctl <<'END'
#!/bin/sh
setting() { sed -n "s/^$1=//p" /lib/systemd/system/zabra.service; }
case "$*" in
*is-enabled*) echo enabled ;;
*is-active*) pidof zabra; exit ;;
*stop* | *restart*)
    pidof zabra | xargs --no-run-if-empty kill
    while pidof zabra >/dev/null; do sleep 0.1; done
    ;;
esac
case "$*" in *start* | "enable --now"*)
    setsid setpriv --reuid="$(setting User)" --regid="$(setting User)" --clear-groups $(setting ExecStart) >>/log 2>&1 &
    # Otherwise, the next command would not find the process.
    until pidof zabra >/dev/null; do sleep 0.1; done
    ;;
esac
END
chmod +x usr/bin/systemctl
# What the package zookeeperd leaves.
mkdir -p etc/zookeeper/conf old/version-2
echo dataDir=/old >etc/zookeeper/conf/zoo.cfg
mkdir -p zookeeperd/DEBIAN
printf 'Package: zookeeperd\nVersion: 3.8\nArchitecture: all\nMaintainer: none\nDescription: stand-in\n' >zookeeperd/DEBIAN/control
dpkg-deb --build zookeeperd zookeeperd.deb
link=etc/systemd/system/multi-user.target.wants/zabra.service
is_off() { test -z "$(chroot . pidof zabra)" && test ! -L $link; }
# An installation leaves another server alone, and starts none beside it.
chroot . dpkg --install zookeeperd.deb
chroot . apt install --yes ./zabra_*.deb
chroot . dpkg --status zookeeperd | grep 'Status: install ok installed'
is_off
# needrestart evaluates this file.
chroot . perl -e 'do "/etc/needrestart/conf.d/zabra.conf"; exit !grep { "zabra.service" =~ $_ } keys %{$nrconf{override_rc}}'
chroot . dpkg --purge zabra zookeeperd
perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalAddr => "127.0.0.1:2181", Listen => 1); exit system(@ARGV) >> 8' \
    chroot . dpkg --install ./zabra_*.deb
is_off
chroot . dpkg --purge zabra
for command; do
    case $command in *zookeeperd*)
        chroot . dpkg --purge zabra
        rm -r var/lib/zabra
        chroot . dpkg --install zookeeperd.deb
        ;;
    esac
    yes | chroot . timeout 60 bash -euxo pipefail -c "$command" || { tail log; exit 1; }
done
password=etc/zabra/super-password
first=$(cat $password)
test "$(chroot . stat --format=%U:%a $password)" = zabra:600
# An upgrade keeps the password, and root can undo without options.
chroot . dpkg --install ./zabra_*.deb
test "$(cat $password)" = "$first"
chroot . timeout 60 bash -euxo pipefail -c '
    ready() { until zabra ready /etc/zabra/zoo.cfg; do sleep 0.1; done; }
    systemctl restart zabra
    ready
    zabra shell create /undone kept
    before=$(date --utc +%FT%T.%3NZ)
    zabra shell delete /undone
    zabra restore /undone --at "$before" --yes
    test "$(zabra shell get /undone)" = kept
    nobody="setpriv --reuid=nobody --regid=nogroup --clear-groups"
    test "$($nobody zabra shell whoami)" = ip:127.0.0.1
    # A server of another user on the same ports does not get the password.
    systemctl stop zabra
    install --directory --owner=nobody /other
    env --chdir=/other $nobody zabra run &
    until $nobody zabra shell ls /; do sleep 0.1; done
    [[ "$(zabra shell whoami 2>&1)" = *"owner of dataDir"* ]]
    kill $! && wait'
yes | chroot . apt purge zabra
test ! -e etc/zabra
test -d var/lib/zabra/version-2
# Neither an installation nor an upgrade starts a standalone server with the data of a member.
touch var/lib/zabra/version-2/currentEpoch
# A purge leaves a link that the package has not created.
mkdir -p "${link%/*}"
ln -s /lib/systemd/system/zabra.service $link
for _ in installation upgrade; do
    chroot . dpkg --install ./zabra_*.deb
    is_off
done
test "$(cat $password)" != "$first"
