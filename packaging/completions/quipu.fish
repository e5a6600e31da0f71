# SPDX-License-Identifier: Apache-2.0
# Completion for fish. What there is comes from `quipu help`, so it is right for the version that is installed.

function __quipu_verbs
    quipu help 2>/dev/null | awk '/^verbs:/ { on = 1; next } !NF { on = 0 }
        on { text = $0; sub(/.*  /, "", text); print $1 "\t" text }'
end

function __quipu_verb
    for word in (commandline -opc)[2..]
        if not string match -q -- '-*' $word
            echo $word
            return
        end
    end
    return 1
end

function __quipu_options
    quipu help (__quipu_verb) 2>/dev/null | grep '^  -' | grep -o -- '--[a-z][a-z-]*'
end

complete -c quipu -n 'not __quipu_verb >/dev/null; or contains -- help (__quipu_verb)' -f -a '(__quipu_verbs)'
complete -c quipu -n '__quipu_verb >/dev/null; and string match -q -- "-*" (commandline -ct)' -f -a '(__quipu_options)'
