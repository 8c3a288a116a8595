export declare const retried: <A>(attempt: () => Promise<A>, secondsMax?: number) => Promise<A>
