#!/bin/bash
# tools/build has to succeed however slowly ninja prints: ninja writes line by line, and dies if its reader has ended.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

cat > "$folder/build.ninja" << 'END'
rule touch
  command = touch $out
build build.ninja: phony
build program: touch
build meson-test-prereq: touch
build all: phony program meson-test-prereq
build installed: touch all
END
cat > "$folder/ninja" << END
#!/bin/bash
set -eo pipefail
'$(command -v ninja)' "\$@" | while IFS= read -r line; do sleep 0.1; echo "\$line"; done
END
chmod +x "$folder/ninja"

PATH=$folder:$PATH "$(dirname "$0")/../../tools/build" "$folder"
set -x
test -e "$folder/program"
test ! -e "$folder/meson-test-prereq"
test ! -e "$folder/installed"
