#!/bin/sh
# A storage hook (docs/integrations/storage-hooks.md) for volumes that are mirrored to both rooms all the time. It asks the array itself: put your own
# driver, and in the place of `array-status` your own command, which prints `synchronized` or something else for the volume.
driver=csi.example.com
# From the beginning on: whoever makes a volume chooses its attributes, which come later.
volume=$(printf '%s' "$1" | sed -n 's/^{"version":"[^"]*","driver":"'"$driver"'","handle":"\([A-Za-z0-9._-]*\)".*/\1/p')
[ -n "$volume" ] || { echo '{"data":"unknown","reason":"no volume that this hook knows"}' && exit; }
status=$(array-status "$volume" 2>&1)
case $? in
0) ;;
*) status="array-status failed" && data=unknown ;;
esac
case "$status" in
synchronized) data=usable ;;
*) data=${data:-stale} ;;
esac
printf '{"data":"%s","reason":"%s"}\n' "$data" "$(printf '%s' "$status" | tr -d '"\\\n')"
