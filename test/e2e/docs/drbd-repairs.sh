#!/bin/bash
# Types the blocks of docs/drbd-repairs.md on real DRBD. Run it as root in a disposable guest with the modules drbd, brd and veth, in the
# folder that drbd-repairs.test.ts has prepared. One kernel plays all nodes, so each has a network namespace and its own name for pvc-1.
set -euo pipefail
export PATH=$PWD/bin:$PATH
declare -A ID=([a2]=0 [a1]=1 [b1]=2)

address_of() { echo "192.0.2.$((ID[$1] + 1))"; }
adm() { ROOMFENCE_NODE=$1 kubectl roomfence drbdadm "${@:2}"; }
until_shown() {
  for _ in $(seq 100); do
    [[ $(drbdsetup status "pvc-1-$1") =~ $2 ]] && return
    sleep 0.3
  done
  drbdsetup status
  return 1
}
until_in_sync() { for node in a1 b1; do until_shown $node ' disk:UpToDate.*peer-disk:UpToDate'; done; }
# Each block of 4 KiB begins with a word.
put() { printf '%-4096s' "$3" | dd of="$1" bs=4096 seek="$2" iflag=fullblock oflag=direct conv=notrunc status=none; }
get() { dd if="$1" bs=4096 skip="$2" count=1 iflag=direct status=none | tr -d ' \0'; }
write() {
  adm "$1" primary pvc-1
  put "/dev/drbd${ID[$1]}" "$2" "$3"
  adm "$1" secondary pvc-1
}
on_both_disks() { echo "$(get /dev/ram0 "$1") $(get /dev/ram1 "$1")"; }

echo 1 > /proc/sys/net/ipv4/ip_forward
for node in "${!ID[@]}"; do
  ip netns add "$node"
  ip link add "$node" up type veth peer name eth0 netns "$node"
  address=$(address_of "$node")
  ip address add 192.0.2.254 peer "$address" dev "$node"
  printf '%s\n' 'link set lo up' 'link set eth0 up' "address add $address peer 192.0.2.254 dev eth0" 'route add default via 192.0.2.254' |
    ip -n "$node" -b -
  mknod "/dev/drbd${ID[$node]}" b 147 "${ID[$node]}" 2>/dev/null || true
done

# Makes pvc-1 anew, in sync. Each argument is NODE=DISK.
create() {
  drbdsetup down all
  local nodes=("${@%=*}") node end one other port
  for node in "${nodes[@]}"; do
    {
      echo "global { usage-count no; } resource pvc-1-$node {"
      echo 'options { on-no-data-accessible suspend-io; }'
      echo 'net { protocol C; ping-int 1; connect-int 1; rr-conflict retry-connect; }'
      for end; do
        one=${end%=*}
        echo "on $one { node-id ${ID[$one]}; volume 0 { device minor ${ID[$one]}; disk ${end#*=}; meta-disk internal; } }"
        # The kernel refuses two connections to the same address and port, even from different namespaces.
        for other in "${nodes[@]}"; do
          port=$((7000 + ID[$one] + ID[$other]))
          [[ $one < $other ]] || continue
          echo "connection { host $one address $(address_of "$one"):$port; host $other address $(address_of "$other"):$port; }"
        done
      done
      echo '}'
    } > "$node.res"
  done
  for end; do
    [ "${end#*=}" = none ] || adm "${end%=*}" create-md --force pvc-1 >/dev/null 2>&1
    adm "${end%=*}" up pvc-1
  done
  for node in "${nodes[@]}"; do until_shown "$node" "(peer-disk:(Inconsistent|Diskless).*){$(($# - 1))}"; done
  adm a1 new-current-uuid --clear-bitmap pvc-1/0
  until_shown a1 ' disk:UpToDate'
}
freeze_mode() { sed -i 's/protocol C;/& fencing resource-and-stonith;/' ./*.res; }
logged() {
  for _ in $(seq 100); do
    dmesg | grep -m 1 -o "$1" | sed 's/^/result: /' | grep . && return
    sleep 0.3
  done
}

create a1=/dev/ram0 b1=/dev/ram1
until_in_sync
write a1 2 common

for node in a1 b1; do adm $node disconnect pvc-1; done
write a1 1 kept
write b1 1 discarded
write b1 2 discarded
for node in a1 b1; do adm $node connect pvc-1; done
until_shown a1 StandAlone
# The repairs run in freeze mode, and the VM keeps running on a1.
adm a1 primary pvc-1
freeze_mode
adm b1 net-options pvc-1
bash -e 'A split brain 1'
until_in_sync
echo "result: split brain: $(on_both_disks 1) $(on_both_disks 2)"

# DRBD knows nothing of this difference.
put /dev/ram1 1 stale
bash -e 'A suspect replica 1'
until_in_sync
adm a1 secondary pvc-1
echo "result: suspect replica: $(on_both_disks 1)"

adm b1 primary pvc-1
# In freeze mode, a replica that leaves its writer is outdated.
adm a1 disconnect pvc-1
until_shown a1 disk:Outdated
put "/dev/drbd${ID[b1]}" 1 lost
adm b1 down pvc-1
adm a1 primary pvc-1 2>/dev/null || echo 'result: refused'
bash -e 'No current replica is left 1'
adm a1 primary pvc-1
echo "result: no current replica: $(get "/dev/drbd${ID[a1]}" 1)"

# Without the pause, b1 would copy from a2, because that connection was created first.
create a2=/dev/ram2 a1=/dev/ram0 b1=/dev/ram1
until_shown b1 '(peer-disk:UpToDate.*){2}'
put /dev/ram0 1 kept
put /dev/ram1 1 stale
put /dev/ram2 1 third
bash -e 'A suspect replica 2'
# b1 still knows a2 by its UUID from before the skipped first sync, and may call it Outdated.
until_shown b1 ' disk:UpToDate'
echo "result: third replica: $(on_both_disks 1)"

# The satellite of b1 missed the end of a live migration.
create a1=/dev/ram0 b1=/dev/ram1
adm b1 disconnect pvc-1
ROOMFENCE_NODE=b1 kubectl roomfence drbdsetup net-options pvc-1 "${ID[a1]}" --allow-two-primaries=yes
ROOMFENCE_NODE=b1 kubectl roomfence drbdsetup connect pvc-1 "${ID[a1]}"
logged 'incompatible allow-two-primaries settings'
until_shown b1 'StandAlone|Connecting'
for node in a1 b1; do sed "s/=NODE /=$node /" 'A refused connection 1' | bash -e; done
until_in_sync
echo 'result: connected again'

# A snapshot ends while a diskless writer has no replica, and gives it a data generation of its own.
create a1=/dev/ram0 b1=/dev/ram1 a2=none
freeze_mode
for node in "${!ID[@]}"; do adm "$node" adjust pvc-1; done
until_shown a2 '(peer-disk:UpToDate.*){2}'
adm a2 primary pvc-1
put "/dev/drbd${ID[a2]}" 1 kept
ip link set a2 down
until_shown a2 'suspended:.*(Connecting.*){2}'
until_shown a1 'a2 connection:Connecting'
put "/dev/drbd${ID[a2]}" 1 unacknowledged 2>/dev/null &
adm a2 resume-io pvc-1
ip link set a2 up
logged 'Current UUID of peer does not match my exposed UUID'
bash -e 'A refused connection 2'
wait
# The agents would open the connections that the replicas have closed.
for node in a1 b1; do adm $node connect pvc-1:a2 2>/dev/null || true; done
until_shown a2 '(peer-disk:UpToDate.*){2}'
write a2 2 later
echo "result: reset writer: $(get /dev/ram0 1) $(on_both_disks 2)"
