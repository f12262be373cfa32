#!/usr/bin/env bash
# A storage driver for the demo: DRBD 9 on disposable machines that are reached with ssh, as root (docs/develop/demo-storage.md).
set -euo pipefail
: "${DEMO_HOSTS:?set it to the IPv4 address of each node: a1=ADDRESS a2=ADDRESS b1=ADDRESS b2=ADDRESS}"
: "${DEMO_POWER:?set it to a program that is called as PROGRAM NODE on|off}"
verb=$1 node=$2
shift 2
folder=/var/lib/roomfence-demo

address() {
  [[ " $DEMO_HOSTS " =~ \ $1=([^ ]+) ]] || { echo "DEMO_HOSTS has no address for $1" >&2; return 2; }
  echo "${BASH_REMATCH[1]}"
}
host=$(address "$node")
read -ra ssh <<<"${DEMO_SSH:-ssh} -o BatchMode=yes root@$host"

# A record fills one block of 4 KiB. The data ends at the first empty megabyte; DRBD's metadata lies behind the last.
records='records() {
  for i in $(seq 0 30); do dd if=$1 bs=1M skip=$i count=1 iflag=direct status=none | tr -d "\\000" | grep . || break; done
}'

# Prints the script that brings one volume up. Its arguments are one line of the layout.
volume() {
  local name=$1 minor=$2 fencing=$3 quorum=$4 ping_int=$5 ping_timeout=$6 id=0 peer
  shift 6
  [[ " $* " == *" $node "* ]] || return 0
  cat <<END
cat >$name.res <<RES
resource $name {
  options { quorum $quorum; on-no-quorum suspend-io; on-no-data-accessible suspend-io; on-suspended-primary-outdated disconnect; }
  net { fencing $fencing; ping-int $ping_int; ping-timeout $ping_timeout; rr-conflict retry-connect; }
END
  for peer; do
    echo "  on $peer { node-id $id; address $(address "$peer"):$((6000 + minor));"
    echo "    volume 0 { device minor $minor; meta-disk internal; disk $( ((id < 2)) && echo "$folder/$name.disk" || echo none); } }"
    id=$((id + 1))
  done
  printf '  connection-mesh { hosts %s; }\n}\nRES\nln -sf /dev/drbd%s %s.device\n' "$*" "$minor" "$name"
  # Both replicas start empty and with the same data generation, so there is no initial sync.
  [[ ${3-} == "$node" ]] || cat <<END
[ -e $name.img ] && is_new= || is_new=yes
truncate -s 32M $name.img
loop=\$(losetup -f); losetup \$loop $name.img; ln -sf \$loop $name.disk
if [ \$is_new ]; then
  drbdmeta --force $minor v09 \$loop internal create-md 2
  drbdmeta --force --node-id $([[ $1 == "$node" ]] && echo 1 || echo 0) $minor v09 \$loop internal set-gi 1111111111111110:0:0:0:1:1
fi
END
  echo "__DRBD_NODE__=$node drbdadm -c $name.res adjust $name"
}

case $verb in
  power-on)
    script=$(while read -ra line; do volume "${line[@]}"; done)
    "$DEMO_POWER" "$node" on >&2
    until "${ssh[@]}" true 2>/dev/null; do
      ((SECONDS < 300)) || { echo "$node does not answer: ${ssh[*]}" >&2; exit 1; }
      sleep 1
    done
    [[ ${1-} != first ]] || "${ssh[@]}" "rm -rf $folder"
    "${ssh[@]}" sh -e >&2 <<<"mkdir -p $folder; cd $folder; modprobe drbd; printf disabled >/sys/module/drbd/parameters/usermode_helper
$script
sync"
    exec "${ssh[@]}" cat /proc/drbd
    ;;
  power-off) exec "$DEMO_POWER" "$node" off ;;
  drbdsetup | nft) exec "${ssh[@]}" "exec $verb ${*@Q}" ;;
  cut)
    rules=$(for peer; do echo "ip saddr $(address "$peer") drop;"; done)
    exec "${ssh[@]}" "nft 'add table ip demo; delete table ip demo; table ip demo { chain input { type filter hook input priority 0; $rules }; }'"
    ;;
  read) exec "${ssh[@]}" "$records; records $folder/$1.disk" ;;
  write)
    exec "${ssh[@]}" "set -e; $records; device=$folder/$1.device; resource=$1"'
      [ -b $device ]; exec 3<>$device
      drbdsetup status $resource | grep -o "disk:[A-Za-z]*" | cut -d: -f2 | grep -m1 -v "Diskless\|DUnknown"
      records $device; echo
      while read -r record; do
        echo "$record" | dd of=$device bs=4096 seek=$((${record##* } - 1)) conv=sync,notrunc,fsync oflag=direct status=none
        echo ok
      done'
    ;;
  *) echo "unknown verb: $verb" >&2; exit 2 ;;
esac
