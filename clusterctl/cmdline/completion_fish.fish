# Completion of clusterctl for fish. The program prints the candidates; status 3 stands for files.
function __clusterctl_complete
    clusterctl __complete fish (commandline --current-process --cut-at-cursor | string collect) 2>/dev/null
    if test $status = 3
        # What fish offers for a command that it does not know.
        complete --do-complete "__clusterctl_files $(commandline --current-token --cut-at-cursor)"
    end
end
complete --command clusterctl --no-files --arguments '(__clusterctl_complete)'
